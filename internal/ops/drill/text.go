package drill

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Text renders the report for a terminal.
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
	if text := r.noClientsReason(); text != "" {
		fmt.Fprintln(&b, "  "+text)
	}

	writeList(&b, "Not recovered", r.Problems)
	writeList(&b, "Recommendations", r.Advice)
	for _, s := range r.Switches { // failover timelines are printed last, because they are long
		fmt.Fprintln(&b)
		_ = t.WriteWaterfallReport(&b, s) // writing to a Builder cannot fail
	}
	return b.String()
}

func writeList(b *strings.Builder, title string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	for _, l := range lines {
		fmt.Fprintln(b, "  - "+timeline.Sanitize(l))
	}
}

// headline summarizes the drill in one line.
func (r *Report) headline() string {
	text := r.What
	if r.To != "" && r.To != r.From {
		text += fmt.Sprintf("; %s took over", r.To)
	}
	took := timeline.FormatDuration(r.Took.Duration())
	if r.Failed() {
		return text + fmt.Sprintf(". Recovery was incomplete after %s", took)
	}
	return text + fmt.Sprintf(". Fully recovered after %s", took)
}

func (r *Report) noClientsReason() string {
	switch {
	case r.ClientsWhy != "":
		return "not known: " + timeline.Sanitize(r.ClientsWhy)
	case len(r.Clients) == 0:
		return "no other client was connected"
	}
	return ""
}

// Summary describes the target's outages and response times.
func (w ProbeResult) Summary() string {
	if waits := w.Waits(); waits != "" {
		return w.Verdict() + "; " + waits
	}
	return w.Verdict()
}

// Verdict describes the target's outages in a few words.
func (w ProbeResult) Verdict() string {
	switch n := len(w.Outages); {
	case n == 0:
		return "no outage"
	case w.Outages[n-1].Open:
		return fmt.Sprintf("unavailable since %s, and not recovered", timeline.FormatDuration(w.Outages[n-1].At.Duration()))
	case n == 1:
		return "unavailable for " + timeline.FormatDuration(w.Out.Duration())
	default:
		return fmt.Sprintf("unavailable for %s, in %d outages", timeline.FormatDuration(w.Out.Duration()), n)
	}
}

// Waits returns a text that compares the longest wait for a response during the drill with the
// normal wait. It returns "" if the text from Verdict already covers that wait.
func (w ProbeResult) Waits() string {
	if n := len(w.Outages); n == 1 || n > 1 && w.Outages[n-1].Open {
		return ""
	}
	return fmt.Sprintf("the longest wait for a response was %s, normally up to %s", timeline.FormatDuration(w.Longest.Duration()),
		timeline.FormatDuration(w.Usual.Duration()))
}

// Name returns the client as user@host, as the server lists it.
func (c Client) Name() string { return c.User + "@" + c.Host }

// State describes when the client reconnected.
func (c Client) State() string {
	switch {
	case c.Missing:
		return "not yet"
	case c.Back == nil:
		return "never disconnected"
	}
	return "within " + timeline.FormatDuration(c.Back.Duration())
}
