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
	fmt.Fprintf(&b, "%s: %s.\nLost writes: %s.\nFault: %s.\n", r.Cluster, r.summarizeOutage(), timeline.ReplaceControlChars(r.Writes.Verdict()), r.describeFault())
	writeList(&b, "Not recovered", r.Problems)
	writeList(&b, "Recommendations", r.Advice)

	fmt.Fprintln(&b, "\nHow the times relate")
	times := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, row := range r.durationTableRows() {
		fmt.Fprintf(times, "  %s\t%s\t%s\n", row.Name, row.Value, row.Meaning)
	}
	times.Flush()
	for _, w := range r.Watched {
		fmt.Fprintf(&b, "\n%s\n  %s\n", timeline.ReplaceControlChars(w.Name), w.Summary())
		for _, f := range w.Errors {
			fmt.Fprintf(&b, "  %d × %s\n", f.Times, timeline.ReplaceControlChars(f.Error))
		}
	}

	fmt.Fprintln(&b, "\nClients of the primary")
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	if len(r.Clients) > 0 {
		fmt.Fprintln(w, "  CLIENT\tBEFORE\tNOW\tFIRST RECONNECTION")
	}
	for _, c := range r.Clients {
		fmt.Fprintf(w, "  %s\t%d\t%d\t%s\n", timeline.ReplaceControlChars(c.Name()), c.Before, c.After, c.State())
	}
	w.Flush()
	fmt.Fprintln(&b, "  "+r.noteOnClientTable())

	fmt.Fprintln(&b, "\nFor all ways to shorten an outage, run `baton doctor`.")
	for _, s := range r.Switches { // failover timelines are printed last, because they are long
		fmt.Fprintln(&b)
		_ = t.WriteFullReport(&b, s) // writing to a Builder cannot fail
	}
	return b.String()
}

func writeList(b *strings.Builder, title string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	for _, l := range lines {
		fmt.Fprintln(b, "  - "+timeline.ReplaceControlChars(l))
	}
}

// summarizeOutage describes the application's outage in one phrase. If the application was not
// monitored, it describes the outage of the database address.
func (r *Report) summarizeOutage() string {
	w, ok := r.probeResult(targetApplication)
	if !ok {
		if w, ok = r.probeResult(targetDatabase); !ok {
			return "nothing was monitored"
		}
	}
	verb := "was"
	if len(w.Outages) == 0 {
		verb = "had"
	}
	text := fmt.Sprintf("the %s %s %s", w.Target, verb, w.Verdict())
	if r.OnFailedHost {
		text += ", as seen from the failed host (for your clients' view, run --fault none on another node)"
	}
	return text
}

// describeFault describes the fault and, if the primary changed, which node took over.
func (r *Report) describeFault() string {
	text := r.What
	if r.To != "" && r.To != r.From {
		text += fmt.Sprintf("; %s took over", r.To)
	}
	return text
}

// durationRow is one row of the report's table of durations: a name, a duration and an explanation
// of what the duration includes.
type durationRow struct{ Name, Value, Meaning string }

// durationTableRows returns the rows of the report's table of durations: the outage of the servers,
// of the database address and of the application, and then the duration of the whole drill.
func (r *Report) durationTableRows() (all []durationRow) {
	if len(r.Switches) > 0 {
		meaning := "between the writes that the agents saw on the old and the new primary"
		if r.Fault != "none" {
			meaning += "; expected: " + r.Expected
		}
		all = append(all, durationRow{"servers", formatMillis(r.serverOutage()), meaning})
	}
	if w, ok := r.probeResult(targetDatabase); ok {
		all = append(all, durationRow{"database address", formatMillis(w.Out), "the drill's own connections failed; includes routing and reconnecting"})
	}
	if w, ok := r.probeResult(targetApplication); ok {
		all = append(all, durationRow{"application", formatMillis(w.Out), "its health check failed; includes its own recovery, and is what its users see"})
	}
	meaning := "until the fault had ended and all nodes were healthy again; not an outage"
	if len(r.Problems) > 0 {
		meaning = "recovery was still incomplete"
	}
	return append(all, durationRow{"whole drill", formatMillis(r.Took), meaning})
}

func formatMillis(m timeline.Millis) string { return timeline.FormatDuration(m.Duration()) }

// noteOnClientTable returns the note below the report's table of clients. The note explains the
// rows, or why the table is empty.
func (r *Report) noteOnClientTable() string {
	switch {
	case r.ClientsWhy != "":
		return "not known: " + timeline.ReplaceControlChars(r.ClientsWhy)
	case len(r.Clients) == 0:
		return "no other client was connected"
	}
	return "programs with the same account and host share a row, which shows the first of them to reconnect"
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
// longest wait before the fault. It returns "" if the text of Verdict already includes that
// information.
func (w ProbeResult) Waits() string {
	if n := len(w.Outages); n == 1 || n > 1 && w.Outages[n-1].Open {
		return ""
	}
	return fmt.Sprintf("the longest wait for a response was %s, normally up to %s", timeline.FormatDuration(w.Longest.Duration()),
		timeline.FormatDuration(w.Usual.Duration()))
}

// Name returns the client as user@host, as the server lists it.
func (c ClientReconnectResult) Name() string { return c.User + "@" + c.Host }

// State returns the client's reconnection status as text: "not yet", "never disconnected", or the
// time that it took to reconnect.
func (c ClientReconnectResult) State() string {
	switch {
	case c.Missing:
		return "not yet"
	case c.Back == nil:
		return "never disconnected"
	}
	return "within " + timeline.FormatDuration(c.Back.Duration())
}
