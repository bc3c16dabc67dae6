package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newStatusCommand(e *Env) *cobra.Command {
	var watch bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use: "status", Short: "Show who is primary, how every node is, and what is being waited for",
		Long: `Shows the cluster as the daemon of this host sees it. With --watch, a terminal
is redrawn whenever something changes; elsewhere each change becomes a line.

With --wait it is shown once all is in order: a primary serves, and every other server
follows it. If that takes longer than two minutes (--wait=10m: ten), it is shown as it
is, and the exit code is 5.`,
		Example: "  baton status\n  baton status --watch\n  baton status --wait\n  baton status -o json",
		Args:    NoArgs,
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, _ []string) error {
			if watch {
				return e.watch(ctx, c)
			}
			st, late, err := statusWithin(ctx, c, wait)
			if err != nil {
				return err
			}
			err = e.answer(st, func(b *strings.Builder) { e.printStatus(b, st) })
			return cmp.Or(err, late)
		}),
	}

	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "go on, and show every change")
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait until all is in order, at most that `long`")
	cmd.Flags().Lookup("wait").NoOptDefVal = "2m"
	cmd.MarkFlagsMutuallyExclusive("watch", "wait")
	return cmd
}

// statusWithin returns the status as soon as all is in order, or what it is at the end of
// the time, with an error that says so.
func statusWithin(ctx context.Context, c *api.Client, patience time.Duration) (st api.Status, late, err error) {
	const again = 200 * time.Millisecond
	for begun := time.Now(); ; {
		st, err = c.Status(ctx)
		switch {
		case patience == 0, err == nil && st.IsSettled():
			return st, nil, err
		case time.Since(begun) > patience:
			return st, fail(exitTimeout, "not all is in order after %s", patience), err
		}
		select {
		case <-ctx.Done():
			return st, nil, ctx.Err()
		case <-time.After(again): // an agent that has just started does not answer yet
		}
	}
}

// printStatus writes the status for people: the cluster, the nodes, and what
// is out of order.
func (e *Env) printStatus(b *strings.Builder, st api.Status) {
	e.head(b, st)
	nodeTable(b, st)
	endpointTable(b, st)
	e.wouldDo(b, st)
	e.attention(b, st)
}

func (e *Env) head(b *strings.Builder, st api.Status) {
	head := fmt.Sprintf("%s: %s", Printable(st.Cluster), st.Headline())
	if st.HasRecord {
		head += fmt.Sprintf(", epoch %d", st.Epoch)
	}
	fmt.Fprint(b, e.paint(bold, head))
	if age, ok := since(st.Since, st.At); ok {
		fmt.Fprintf(b, " for %s", age)
	}
	fmt.Fprintf(b, " (seen from %s)\n", st.Node)
	if st.Store.Unreachable && st.HasRecord {
		fmt.Fprintln(b, e.paint(yellow, "  this is what was so when the store last answered this node; it does not answer now"))
	}
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintf(b, "  %-10s %s\n", name, text)
		}
	}

	line("reason", timeline.Because(st.Reason, st.Detail))
	line("lease", leaseText(st))
	line("writes", acksText(st))
	line("store", storeText(st.Store))
	label := "failover"
	for _, text := range readinessLines(st.Readiness) {
		if st.Readiness.State != cluster.FailoverReady {
			text = e.paint(yellow, text)
		}
		line(label, text)
		label = ""
	}
	if p := st.Paused; p != nil {
		line("paused", e.paint(yellow, Printable(fmt.Sprintf("by %s at %s: %s", p.By, timeline.Moment(p.At),
			cmp.Or(p.Why, "no reason given")))))
	}
	for _, m := range st.Maintenance {
		line("maintained", e.paint(yellow, Printable(
			fmt.Sprintf("%s, by %s at %s: %s", m.Node, m.By, timeline.Moment(m.At), cmp.Or(m.Why, "no reason given")))))
	}
	if j := st.Rejoin; j != nil {
		text := j.Rejoin.String()
		if j.At != "" { // nobody asked for one that began by itself
			text += " at " + timeline.Moment(j.At)
		}
		line("rejoin", Printable(text+": "+cmp.Or(j.Progress, "not begun")))
	}

	if j := st.Rejoined; j != nil && j.Failed != "" {
		line("rejoin", e.paint(red, Printable(fmt.Sprintf("the %s of %s failed: %s", j.Method, j.Node, j.Failed))))
	}
	if len(st.HeldNodes) > 0 {
		why := "as a person wants it"
		if j := st.Rejoined; j != nil && j.Failed != "" && slices.Contains(st.HeldNodes, j.Node) {
			why = "until a person says how it comes back: baton rejoin"
		}
		line("held", fmt.Sprintf("%s, %s", api.JoinNames(st.HeldNodes), why))
	}

	if st.Mode == cluster.ModeObserve {
		line("mode", e.paint(yellow, "observe: nothing is done, only explained"))
	}
	if w := st.ObservePlan; w != nil {
		for _, said := range wouldText(*w) {
			line(said.about, said.text)
		}
	}

	for _, waiting := range st.Waiting {
		line("waits for", waitText(waiting))
	}
	if st.Verdict != nil && (st.HasRecord || st.ObservePlan == nil) { // Would says the same, and more
		line("no action", timeline.Because(st.Verdict.Reason, st.Verdict.Detail))
	}
	for _, q := range st.Requests {
		line("asked", requestText(q))
	}
	if l := st.LastSwitch; l != nil {
		line("last", Printable(switchText(*l)))
	}
}

func switchText(l api.SwitchSummary) string {
	if l.Ongoing {
		return fmt.Sprintf("%s from %s since %s, %s without writes so far (%s); baton history %d", l.Kind, l.From,
			timeline.Moment(l.At), timeline.Duration(l.Took.D()), l.Reason, l.Epoch)
	}
	text := fmt.Sprintf("%s to %s at %s", l.Kind, l.To, timeline.Moment(l.At))
	if l.Kind != timeline.Bootstrap {
		text += fmt.Sprintf(", %s without writes (%s)", timeline.Duration(l.Took.D()), l.Reason)
	}
	return text + fmt.Sprintf("; baton history %d", l.Epoch)
}

func leaseText(st api.Status) string {
	if st.Lease.Holder == "" {
		return ""
	}
	text := fmt.Sprintf("%s, renewed %d ms ago of %d", st.Lease.Holder, st.Lease.AgeMS, st.Lease.LengthMS)
	if st.Lease.Overdue {
		text += ", overdue"
	}
	return text
}

func acksText(st api.Status) string {
	switch a := st.Acks; {
	case !st.HasRecord:
		return ""
	case a.K == 0:
		return "asynchronous: a failover may lose the newest transactions"
	case len(a.Members) == 0:
		return fmt.Sprintf("%s, but nobody acknowledges: only %s's data may be elected", a.Durability, st.Primary)
	default:
		return fmt.Sprintf("%s, acknowledged by %d of %s", a.Durability, a.K, api.JoinNames(a.Members))
	}
}

func storeText(s api.StoreStatus) string {
	text := ""
	if s.Members > 0 {
		text = fmt.Sprintf("%d of %d members, leader %s", s.Healthy, s.Members, OrDash(string(s.Leader)))
	}
	if s.Unreachable {
		text = strings.TrimSuffix("no majority answers; "+text, "; ")
	}
	if s.Detail != "" {
		text = strings.TrimPrefix(text+": "+Printable(s.Detail), ": ")
	}
	return text
}

func waitText(w api.WaitCondition) string {
	text := timeline.Because(w.For, w.Detail)
	if w.Node != "" {
		return string(w.Node) + ", " + text
	}
	return text
}

func requestText(q cluster.Request) string {
	text := string(q.Kind)
	if q.To != "" {
		text += " to " + string(q.To)
	}
	text += " by " + q.By
	if q.Refused != "" {
		text += ", refused: " + q.Refused
	}
	return Printable(text)
}

func nodeTable(b *strings.Builder, st api.Status) {
	fmt.Fprintln(b)
	w := NewTable(b)
	fmt.Fprintln(w, "NODE\tPART\tSITE\tSERVER\tFOLLOWS\tBEHIND\tLAG\tACKS\tGATE\tADDRESSES\tAGENT")
	for _, r := range st.Nodes {
		columns := []string{serverText(r), followsText(r), lagColumns(r), ackText(st, r),
			OrDash(r.Gate), OrDash(addressesText(r))}
		if r.Part == api.RoleUnreachable { // what it said last may be long past
			columns = []string{"?", "?", "?", "?", ackText(st, r), "?", "?"}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.Name, r.Part, OrDash(r.Site), strings.Join(columns, "\t"), agentText(r))
	}
	w.Flush() // into a Builder, which takes everything
}

// endpointTable shows where clients are led beside the addresses of the nodes.
func endpointTable(b *strings.Builder, st api.Status) {
	if len(st.Endpoints) == 0 {
		return
	}
	fmt.Fprintln(b)
	w := NewTable(b)
	fmt.Fprintln(w, "ENDPOINT\tKIND\tLEADS TO\tWANTED\tREPAIRED\tBECAUSE")
	for _, l := range st.Endpoints {
		to := OrDash(string(l.To))
		if !l.Settled && l.To == l.Wanted {
			to += " ?"
		}
		switch {
		case l.Wanted == "":
			to = "stands by, not ready"
		case l.TargetUnknown:
			to = "not known"
		case l.Unverifiable:
			to = "told " + string(l.Wanted) + ", cannot be asked"
		}

		name := l.Endpoint
		if l.On != "" {
			name += " on " + string(l.On)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\n", name, l.Kind, to, OrDash(string(l.Wanted)),
			l.RepairCount, OrDash(Printable(l.Because)))
	}

	w.Flush() // into a Builder, which takes everything
}

// addressesText lists a node's virtual addresses, first those for writers.
func addressesText(r api.NodeStatus) string {
	all := slices.Clone(r.Addresses)
	for _, ip := range r.Readers {
		all = append(all, ip+" (readers)")
	}
	return strings.Join(all, " ")
}

func serverText(r api.NodeStatus) string {
	switch {
	case r.Role == cluster.WitnessRole:
		return "none"
	case r.Server == cluster.ServerUnknown:
		return "-"
	case r.Server != cluster.ServerUp:
		return string(r.Server)
	case r.ReadOnly:
		return "up, read-only"
	}
	return "up, writable"
}

func followsText(r api.NodeStatus) string {
	switch {
	case r.Follows == "":
		return "-"
	case r.ReplError != "":
		return OrDash(r.Follows) + ", broken"
	case !r.Receiving:
		return OrDash(r.Follows) + ", silent"
	}
	return OrDash(r.Follows)
}

// lagColumns returns the columns BEHIND and LAG.
func lagColumns(r api.NodeStatus) string {
	switch {
	case r.Behind != nil: // an agent of an earlier version reports no time
		return fmt.Sprintf("%d\t%s", *r.Behind, cmp.Or(r.LagText(), "?"))
	case r.CanLag():
		return "?\t?"
	}
	return "-\t-"
}

func ackText(st api.Status, r api.NodeStatus) string {
	switch {
	case r.Acks:
		return "yes"
	case st.Acks.Joining == r.Name:
		return "joining"
	}
	return "-"
}

func agentText(r api.NodeStatus) string {
	if r.AgentAgeMS == nil {
		return "never seen"
	}
	return timeline.Duration(time.Duration(*r.AgentAgeMS)*time.Millisecond) + " ago"
}

// attention lists what a person should know of, node by node.
func (e *Env) attention(b *strings.Builder, st api.Status) {
	var lines []string
	for _, r := range st.Nodes {
		if slices.ContainsFunc(st.Maintenance, func(m cluster.Maintenance) bool { return m.Node == r.Name }) {
			continue // somebody works on it and knows
		}
		say := func(lead, text string) {
			if text != "" {
				lines = append(lines, fmt.Sprintf("  %s: %s", r.Name, Printable(lead+text)))
			}
		}

		if r.Part == api.RoleUnreachable {
			say("", "its agent is not to be heard of")
		}
		if r.Mode == cluster.ModeObserve && slices.ContainsFunc(st.Nodes,
			func(o api.NodeStatus) bool { return o.Mode == cluster.ModeActive && o.Part != api.RoleUnreachable }) {
			say("", "its agent only observes (mode: observe): it is never promoted, and its acknowledgement is not counted on")
		}
		for _, lack := range r.MissingPrerequisites {
			say("in the way of mode: active: ", lack)
		}
		say("held, does not follow: ", r.Held)
		say("has transactions that the primary lacks: ", r.Errant)
		say("that is ", r.Lost)
		say("replication: ", r.ReplError)
		if r.ConfigDiffers {
			say("runs with other settings than ", string(st.Node))
		}
		say("its server does not answer ", api.JoinNames(r.Unreachable))
		for _, c := range r.Conditions {
			say("", timeline.Because(c.Reason, c.Detail))
		}
	}

	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", e.paint(bold, "attention"))
	for _, l := range lines {
		fmt.Fprintln(b, e.paint(red, l))
	}
}

// since is how long ago a wall-clock time was, for people.
func since(from, to string) (time.Duration, bool) {
	a, errA := time.Parse(time.RFC3339, from)
	b, errB := time.Parse(time.RFC3339, to)
	if errA != nil || errB != nil || b.Before(a) {
		return 0, false
	}
	return b.Sub(a).Round(time.Second), true
}
