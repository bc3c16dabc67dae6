package drill

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Text is the report for a terminal.
func (r *Report) Text(t timeline.TextRenderer) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", r.Cluster, r.headline())
	for _, w := range r.Watched {
		fmt.Fprintf(&b, "\n%s\n  %s\n", timeline.Sanitize(w.Name), w.Summary())
		for _, f := range w.Errors {
			fmt.Fprintf(&b, "  %d × %s\n", f.Times, timeline.Sanitize(f.Error))
		}
	}

	fmt.Fprintln(&b, "\nClients of the primary")
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	if len(r.Clients) > 0 {
		fmt.Fprintln(w, "  CLIENT\tBEFORE\tNOW\tBACK")
	}
	for _, c := range r.Clients {
		fmt.Fprintf(w, "  %s\t%d\t%d\t%s\n", timeline.Sanitize(c.Name()), c.Before, c.After, c.State())
	}
	w.Flush()
	if text := r.noClients(); text != "" {
		fmt.Fprintln(&b, "  "+text)
	}

	list(&b, "Not as before", r.Problems)
	list(&b, "What to set differently", r.Advice)
	for _, s := range r.Switches { // last, for they are long
		fmt.Fprintln(&b)
		_ = t.Waterfall(&b, s) // a Builder takes everything
	}
	return b.String()
}

func list(b *strings.Builder, title string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	for _, l := range lines {
		fmt.Fprintln(b, "  - "+timeline.Sanitize(l))
	}
}

// headline is the drill in one sentence.
func (r *Report) headline() string {
	text := r.What
	if r.To != "" && r.To != r.From {
		text += fmt.Sprintf("; %s took over", r.To)
	}
	took := timeline.FormatDuration(r.Took.Duration())
	if r.Failed() {
		return text + fmt.Sprintf(". After %s not all was as before", took)
	}
	return text + fmt.Sprintf(". All was as before after %s", took)
}

func (r *Report) noClients() string {
	switch {
	case r.ClientsWhy != "":
		return "not known: " + timeline.Sanitize(r.ClientsWhy)
	case len(r.Clients) == 0:
		return "nobody else was connected"
	}
	return ""
}

// Summary says for how long it was out.
func (w Watched) Summary() string {
	if waits := w.Waits(); waits != "" {
		return w.Verdict() + "; " + waits
	}
	return w.Verdict()
}

// Verdict is the same in a few words.
func (w Watched) Verdict() string {
	switch n := len(w.Outages); {
	case n == 0:
		return "never out"
	case w.Outages[n-1].Open:
		return fmt.Sprintf("out since %s, and still", timeline.FormatDuration(w.Outages[n-1].At.Duration()))
	case n == 1:
		return "out for " + timeline.FormatDuration(w.Out.Duration())
	default:
		return fmt.Sprintf("out for %s, in %d pieces", timeline.FormatDuration(w.Out.Duration()), n)
	}
}

// Waits says how long an answer took, where that is not the verdict itself.
func (w Watched) Waits() string {
	if n := len(w.Outages); n == 1 || n > 1 && w.Outages[n-1].Open {
		return ""
	}
	return fmt.Sprintf("the longest wait for an answer was %s, usually up to %s", timeline.FormatDuration(w.Longest.Duration()),
		timeline.FormatDuration(w.Usual.Duration()))
}

// Name is how a server calls the client.
func (c Client) Name() string { return c.User + "@" + c.Host }

// State says when the client was back.
func (c Client) State() string {
	switch {
	case c.Missing:
		return "not yet"
	case c.Back == nil:
		return "never gone"
	}
	return "within " + timeline.FormatDuration(c.Back.Duration())
}
