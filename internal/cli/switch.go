package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newSwitchoverCommand(e *Env) *cobra.Command {
	return e.switchCommand(cluster.RequestSwitchover, &cobra.Command{
		Short: "Move the write role as planned, with nothing lost and no connect refused",
		Long: `Asks the cluster to hand the write role over. The candidate catches up and open
transactions end while clients write. Then clients are blocked for at most
timing.max_block, and the addresses move. If the candidate cannot keep up, the
switchover is refused without blocking clients; --slow-writers helps then. An
attempt that meets a lock is undone after half of timing.max_block and repeated.`,
		Example: `  baton switchover
  baton switchover --to db2
  baton switchover --to db2 --dry-run
  baton switchover --slow-writers
  baton switchover --to db2 --at 03:10
  baton switchover --wait=false -o json`,
	}, new(false), func(api.Status) error { return nil })
}

func newFailoverCommand(e *Env) *cobra.Command {
	var force, yes bool
	cmd := e.switchCommand(cluster.RequestFailover, &cobra.Command{
		Short: "Take the write role from the primary by force",
		Long: `Asks the cluster to fence the primary and elect another one, whether or not it
still works. Use switchover while the primary is well.

An election waits for the promises that show every acknowledged transaction.
--force decides it with those there are: acknowledged writes may be lost.`,
		Example: `  baton failover
  baton failover --to db3 --yes
  baton failover --force --dry-run
  baton failover --force`,
	}, &force, func(st api.Status) error { return e.confirm(yes, failoverQuestion(st, force)) })
	cmd.Flags().BoolVar(&force, "force", false, "elect without the promises that are missing: acknowledged writes may be lost")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

// switchCommand completes a command that asks for a switch, if sure agrees.
func (e *Env) switchCommand(kind cluster.RequestKind, cmd *cobra.Command, force *bool,
	sure func(api.Status) error) *cobra.Command {
	var to, why, at string
	var dryRun, slowWriters bool
	var p patience
	cmd.Use, cmd.Args = string(kind), NoArgs
	cmd.RunE = e.withDaemon(func(ctx context.Context, c *api.Client, _ []string) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		if dryRun {
			return e.dryRun(st, kind, cluster.NodeName(to), *force)
		}
		due, err := dueAt(at, time.Now())
		if err != nil {
			return err
		}
		if err := sure(st); err != nil {
			return err
		}
		return e.ask(ctx, c, api.OperationRequest{Kind: kind, To: cluster.NodeName(to), Force: *force, Why: why, Epoch: st.Epoch, At: due,
			SlowWriters: slowWriters}, p)
	})
	timeout := time.Minute
	if kind == cluster.RequestSwitchover {
		timeout = 10 * time.Minute // longer than the default catch-up and handoff of every profile
		cmd.Flags().BoolVar(&slowWriters, "slow-writers", false, "delay commits on the primary until the candidate has caught up")
		cmd.Flags().StringVar(&at, "at", "", "do it then: `time` such as 03:10, or \"2026-03-01 03:10\", by this host's clock")
	}

	cmd.Flags().StringVar(&to, "to", "", "`node` that is to become primary (default: the best one)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would happen")
	p.register(cmd, "wait until it is done; --wait=false returns the request's id", timeout)
	cmd.Flags().StringVar(&why, "why", "", "`text` for the log and the history")
	return cmd
}

func failoverQuestion(st api.Status, force bool) string {
	question := fmt.Sprintf("Take the write role of cluster %s away from %s", st.Cluster, OrDash(string(st.Primary)))
	if st.Primary == "" {
		question = fmt.Sprintf("Elect a primary for cluster %s", st.Cluster)
	}
	if force {
		question += ", although acknowledged writes may be lost"
	}
	return question + "?"
}

// ask submits a request and, if wanted, waits for what becomes of it.
func (e *Env) ask(ctx context.Context, c *api.Client, a api.OperationRequest, p patience) error {
	state, err := c.Submit(ctx, a)
	if err != nil {
		return err
	}
	if p.wait && state.Status != api.Waits {
		waiting, cancel := context.WithTimeout(ctx, p.timeout)
		defer cancel()
		if state, err = c.Await(waiting, state.ID); err != nil {
			if interrupted(ctx) && a.Kind == cluster.RequestSwitchover {
				e.withdraw(ctx, c, state.ID)
			}
			return unsettled(ctx, state, err, p.timeout)
		}
	}

	if e.JSON() {
		if err := e.PrintJSON(state); err != nil {
			return err
		}
	}
	return e.settle(state, a.Kind)
}

// unsettled says that a request is in, and that what became of it is not known.
func unsettled(ctx context.Context, state api.RequestState, err error, timeout time.Duration) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		return fail(exitTimeout, "request %s is %s after %s; it may go on, see `baton status`",
			state.ID, state.Status, timeout)
	case errors.Is(err, api.ErrUnreachable):
		return fmt.Errorf("request %s was %s when the daemon hung up; see `baton status` on any node: %w", state.ID,
			state.Status, err)
	}
	return fmt.Errorf("request %s was %s: %w", state.ID, state.Status, err)
}

// settle turns a request's state into a line or into an error.
func (e *Env) settle(s api.RequestState, kind cluster.RequestKind) error {
	switch s.Status {
	case api.Refused:
		return fail(exitRefused, "the cluster refused the %s: %s", kind, OrDash(s.Detail))
	case api.Failed:
		return fail(exitFailed, "the %s failed: %s", kind, timeline.Because(s.Reason, s.Detail))
	}

	if e.JSON() {
		return nil
	}
	var line string
	switch {
	case s.Status == api.Waits:
		line = fmt.Sprintf("%s is planned %s; `baton planned cancel %s` forgets it", kind, s.Detail, s.ID)
	case s.Status != api.Done:
		line = fmt.Sprintf("%s is %s", s.ID, s.Status)
	case kind == cluster.RequestPause:
		line = "paused: nothing automatic happens until `baton resume`"
	case kind == cluster.RequestResume:
		line = "resumed"
	case kind == cluster.RequestMaintenance:
		line = "in maintenance: it is not promoted and left alone until `baton maintenance NODE off`"
	case kind == cluster.RequestMaintenanceEnd:
		line = "the maintenance is over"
	case kind == cluster.RequestRejoin:
		line = s.Detail
	default:
		line = fmt.Sprintf("%s is primary at epoch %d; `baton history %d` shows where the time went", s.Primary, s.Epoch,
			s.Epoch)
	}

	return e.say(line + "\n")
}

// planned is what a dry run answers.
type planned struct {
	Kind     cluster.RequestKind `json:"kind"`
	Cluster  string              `json:"cluster"`
	Epoch    cluster.Epoch       `json:"epoch"`
	Primary  cluster.NodeName    `json:"primary,omitempty"`
	Asked    cluster.NodeName    `json:"asked_for,omitempty"`
	Promoted cluster.NodeName    `json:"promoted,omitempty"` // empty: nobody
	Refused  string              `json:"refused,omitempty"`
	Plan     api.SwitchPlan      `json:"plan"`
	Force    bool                `json:"force,omitempty"`
	// Readiness is the verdict on an automatic failover, as in `baton status`.
	Readiness *cluster.Readiness `json:"readiness,omitempty"`
}

// dryRun shows a plan. It ends as the switch itself would begin: refused, if
// it would be.
func (e *Env) dryRun(st api.Status, kind cluster.RequestKind, to cluster.NodeName, force bool) error {
	if st.Preview == nil {
		return fail(exitFailed, "the daemon on %s made no preview; see `baton status`", st.Node)
	}
	p := planned{Kind: kind, Cluster: st.Cluster, Epoch: st.Epoch, Primary: st.Primary,
		Asked: to, Plan: st.Preview.Switchover, Force: force, Readiness: st.Readiness}
	switch {
	case force && st.Preview.ForcedFailover == nil:
		return fail(exitFailed, "the agent on %s is too old to preview --force; upgrade it, or ask another node", st.Node)
	case force:
		p.Plan = *st.Preview.ForcedFailover
	case kind == cluster.RequestFailover:
		p.Plan = st.Preview.Failover
	}
	p.Promoted, p.Refused = promoted(p.Plan, st, to)
	if err := e.answer(p, func(b *strings.Builder) { printPlan(b, p) }); err != nil {
		return err
	}
	if p.Refused != "" {
		return fail(exitRefused, "the cluster would refuse the %s: %s", kind, Printable(p.Refused))
	}
	return nil
}

// promoted is who would become primary, or why nobody would.
func promoted(plan api.SwitchPlan, st api.Status, to cluster.NodeName) (cluster.NodeName, string) {
	switch {
	case plan.Refused != "":
		return "", plan.Refused
	case to == "" || to == plan.Candidate:
		if b := plan.Blocked; b != nil {
			return "", "no node could take over: " + timeline.Because(b.Reason, b.Detail)
		}
		if plan.Candidate == "" {
			return "", "no node could take over"
		}
		return plan.Candidate, ""
	case to == st.Primary:
		return "", fmt.Sprintf("%s is the primary already", to)
	}

	for _, a := range plan.Rejected {
		if a.Node == to && a.Eligible {
			return to, ""
		}
		if a.Node == to {
			return "", fmt.Sprintf("%s cannot be promoted, %s", to, timeline.Because(a.Reason, a.Detail))
		}
	}
	if plan.Blocked != nil && slices.ContainsFunc(st.Nodes, func(r api.NodeStatus) bool { return r.Name == to && r.Role == cluster.DataRole }) {
		return promoted(plan, st, "") // the election would not come to compare the nodes
	}
	return "", fmt.Sprintf("%q is no data node of cluster %s", to, st.Cluster)
}

func printPlan(b *strings.Builder, p planned) {
	fmt.Fprintf(b, "%s: %s at epoch %d would ", p.Cluster, p.Kind, p.Epoch)
	if p.Refused != "" {
		fmt.Fprintln(b, "be refused")
	} else {
		fmt.Fprintf(b, "promote %s instead of %s\n", p.Promoted, OrDash(string(p.Primary)))
	}

	if p.Plan.DecidedBy != "" && p.Promoted == p.Plan.Candidate && p.Promoted != "" {
		fmt.Fprintf(b, "  decided by %s\n", p.Plan.DecidedBy)
	}
	if p.Plan.MayLoseWrites && p.Promoted != "" {
		fmt.Fprintln(b, "  acknowledged writes could be lost")
	}
	if len(p.Plan.Rejected) > 0 {
		fmt.Fprintln(b)
		w := NewTable(b)
		fmt.Fprintln(w, "PASSED OVER\tWHY\tWITH --to")
		if p.Promoted != "" && p.Promoted != p.Plan.Candidate {
			fmt.Fprintf(w, "%s\tnot asked for\tyes\n", p.Plan.Candidate)
		}
		for _, a := range p.Plan.Rejected {
			if a.Node == p.Promoted {
				continue
			}
			possible := "no"
			if a.Eligible {
				possible = "yes"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\n", a.Node, timeline.Because(a.Reason, a.Detail), possible)
		}

		w.Flush()
	}

	for i, wait := range p.Plan.Waits {
		if i == 0 {
			fmt.Fprintln(b, "\nIt would wait for")
		}
		fmt.Fprintf(b, "  %s\n", waitText(wait))
	}
	if lines := readinessLines(p.Readiness); lines != nil {
		fmt.Fprintf(b, "\nAutomatic failover in the current state\n  %s\n", strings.Join(lines, "\n  "))
	}
}
