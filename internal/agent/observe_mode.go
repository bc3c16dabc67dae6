package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// observeModeState holds what a node in observe mode would do in active mode.
type observeModeState struct {
	plan                 *api.ObserveModePlan
	missingPrerequisites []string // problems that would prevent an active agent from starting
	lastLogged           string
}

// updateObserveModePlan computes what the cluster would do now if all nodes were in active mode.
// The result is only shown to operators and never acted on.
func (l *mainLoop) updateObserveModePlan(w decide.World, in reconcile.Input, now cluster.Instant) {
	if l.node.Mode != cluster.ModeObserve {
		return
	}
	e := decide.Explain(w, now)
	l.observeMode.plan = observeModePlanOf(e)
	steps, missing := dryRunSteps(e, in, now), l.activeModeBlockers()
	l.node.UpdateDisplay(func(d *node.Display) { d.PlannedSteps, d.MissingPrerequisites = steps, missing })
	plan := l.observeMode.plan
	fingerprint := fmt.Sprint(plan.Changes, plan.Reason, planFingerprint(plan.Failover), planFingerprint(plan.IfLost),
		plan.Bootstrap != nil && plan.Bootstrap.Primary != "")
	if fingerprint == l.observeMode.lastLogged {
		return
	}
	l.observeMode.lastLogged = fingerprint
	args := []any{"changes", plan.Changes, "why", plan.Reason, "detail", plan.Detail, "primary", plan.Primary}
	if b := plan.Bootstrap; b != nil {
		args = append(args, "begin", b.Reason, "begin_detail", b.Detail)
	}
	if p := plan.Failover; p != nil {
		args = append(args, "failover_to", p.Candidate, "by", p.DecidedBy, "refused", p.Refused, "passed", p.Rejected)
	}
	if p := plan.IfLost; p != nil {
		args = append(args, "if_lost_to", p.Candidate, "by", p.DecidedBy, "refused", p.Refused, "passed", p.Rejected)
	}
	l.log.Log(context.Background(), logLevelForReason(plan.Reason), "observe mode: this is what an active cluster would do", args...)
}

func planFingerprint(p *api.SwitchPlan) string {
	if p == nil {
		return ""
	}
	return fmt.Sprint(p.Candidate, p.DecidedBy, p.Refused != "")
}

func observeModePlanOf(e decide.ObserveModeExplanation) *api.ObserveModePlan {
	r := e.World.Record
	w := &api.ObserveModePlan{
		Inferred: e.RecordInferred, Primary: r.Primary, Replicas: r.CurrentAckQuorum().Members,
		Changes: e.Current.Next != nil && e.World.RecordRev != 0, Reason: e.Current.Why, Detail: e.Current.Detail,
		Failover: electionPlanOf(e.Election), IfLost: electionPlanOf(e.IfPrimaryLost),
	}

	if w.IfLost != nil { // the failed primary is obviously no candidate, so do not list it as rejected
		w.IfLost.Rejected = slices.DeleteFunc(w.IfLost.Rejected, func(a api.RejectedCandidate) bool { return a.Node == r.Primary })
	}
	if f := e.Bootstrap; f != nil {
		w.Bootstrap = &api.BootstrapPlan{Reason: f.Why, Detail: f.Detail}
		if f.Next != nil {
			w.Bootstrap.Primary, w.Bootstrap.NeedsElection = f.Next.Primary, f.Next.Primary == ""
		}
	}

	if src := e.World.Facts[r.Primary].Value.Server.SemiSyncSource; e.World.Settings.Durability == cluster.Lossless &&
		r.Primary != "" && !(src.Enabled && src.Active) {
		w.DataLossRisk = fmt.Sprintf("commits on %s do not wait for an acknowledgement: transactions that are not yet replicated would be lost (mode: active enables semi-synchronous replication)", r.Primary)
	}
	return w
}

// electionPlanOf returns the expected result of an election, or nil if there is no election.
func electionPlanOf(o *decide.Outcome) *api.SwitchPlan {
	if o == nil {
		return nil
	}
	var p api.SwitchPlan
	if o.Choice != nil {
		p = api.NewPrimaryChangePlan(*o.Choice)
	}
	if o.Next == nil {
		p.Candidate, p.Refused = "", fmt.Sprintf("%s: %s", o.Why, o.Detail)
	}
	return &p
}

// dryRunSteps lists the steps that this host would execute in active mode. If a failover would
// start now, these are the steps of that failover. Otherwise they are the steps with which Baton
// starts to manage the host.
func dryRunSteps(e decide.ObserveModeExplanation, in reconcile.Input, now cluster.Instant) []string {
	w := e.World
	in.LocalFact.Mode, in.Peers, in.PhaseStartedAt = cluster.ModeActive, map[cluster.NodeName]cluster.Fact{}, now.Add(-time.Hour)
	in.Rev = max(w.RecordRev, 1)
	for n, seen := range w.Facts {
		in.Peers[n] = seen.Value
	}
	at := func(r cluster.Record) (steps []reconcile.Step) {
		in.Record, in.LocalFact.Epoch = r, r.Epoch
		steps, in = reconcile.DryRun(in)
		return steps
	}

	var steps []reconcile.Step
	switch {
	case e.Election != nil:
		if w.Record.Primary != in.Self {
			at(w.Record) // first apply the current cluster record, as an active agent would
		}
		electing := *e.Current.Next
		electing.Phase = cluster.PhaseElecting
		steps = at(electing)
		if e.Election.Next != nil {
			steps = append(steps, at(*e.Election.Next)...)
		}
	case e.Bootstrap != nil && e.Bootstrap.Next != nil:
		steps = at(*e.Bootstrap.Next)
	case w.RecordRev != 0 && !e.RecordInferred:
		steps = at(w.Record)
	}

	descriptions := make([]string, len(steps))
	for i, s := range steps {
		descriptions[i] = s.DescriptionForCluster(in.Settings)
	}
	return slices.Compact(descriptions)
}

// activeModeBlockers returns the problems that prevent this host from running with `mode: active`.
func (l *mainLoop) activeModeBlockers() []string {
	all := slices.Clone(l.observeMode.missingPrerequisites)
	if same := (decide.World{Settings: l.node.Settings, Facts: l.node.Cache.Facts}).DescribeDuplicateServerID(l.node.Self); same != "" {
		all = append(all, same)
	}
	return all
}

// prerequisiteCheckInterval is how often an agent in observe mode checks its host and server for
// problems that prevent active mode.
const prerequisiteCheckInterval = 30 * time.Second

// watchPrerequisites periodically checks what would prevent an agent in active mode from starting
// on this host. It also reports firewall rules left by a previous agent. Those rules may still
// block clients, because an agent in observe mode does not change them.
func watchPrerequisites(ctx context.Context, env *environment, check func(context.Context) []string) {
	clock.RunEvery(ctx, prerequisiteCheckInterval, func() {
		var missing []string
		if check != nil {
			missing = check(ctx)
		}
		leftoverGate := ""
		if present, err := env.platform.GateExists(ctx, env.Config.Cluster); err == nil && present {
			leftoverGate = fmt.Sprintf("the firewall table %s of a previous agent is still on this host and may block clients: remove it with `nft delete table inet %s`",
				fence.TableName(env.Config.Cluster), fence.TableName(env.Config.Cluster))
		}
		env.postEvent(func(l *mainLoop) {
			l.observeMode.missingPrerequisites = missing
			l.node.Conditions.Set(cluster.ObserveOnly, leftoverGate)
		})
	})
}
