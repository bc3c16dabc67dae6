package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A World is an environment in which a script runs, such as the simulator or a lab. It provides a
// healthy cluster with clients that write continuously.
type World interface {
	// Begin waits until the cluster is healthy and returns the initial roles of the nodes.
	Begin(ctx context.Context) (InitialRoles, error)
	// Do performs an action on a node. node is empty if the action has no specific target.
	Do(ctx context.Context, a Action, node string) error
	// Advance lets time pass until done returns true, or for at most d. It calls done immediately,
	// and again whenever the state may have changed.
	Advance(ctx context.Context, d time.Duration, done func() bool) error
	// Elapsed returns the time since Begin returned.
	Elapsed() time.Duration
	// TimeoutFactor returns the factor by which the script's timeouts are multiplied.
	TimeoutFactor() time.Duration
	// Observe returns the current state of the cluster.
	Observe(ctx context.Context) (Observation, error)
	// Finish heals all faults, waits until the cluster is healthy, and evaluates what the clients
	// observed.
	Finish(ctx context.Context) (Verdict, error)
}

// InitialRoles holds the role of each node at the start of a script.
type InitialRoles struct {
	Primary  string
	Replicas []string // replicas in node order
	Witness  string
}

// Observation is the state of a cluster at one point in time.
type Observation struct {
	Primary        string // primary according to the record; empty if there is none
	Phase          cluster.Phase
	Writable       []string                         // servers that accept client writes
	CheckReplica   func(node string) error          // returns an error unless the node replicates from the primary
	VIPHolders     []string                         // hosts that announce the VIP
	Trace          func() ([]cluster.Reason, error) // returns the reasons for all record changes since the start
	CurrentReasons []cluster.Reason                 // reasons that the nodes give for the current state
	Refused        bool                             // whether a request was refused since the start
	Acked          int                              // writes acknowledged since the start
}

// Verdict summarizes what the clients observed during the whole script.
type Verdict struct {
	Acked       int
	Lost        int // acknowledged writes that are missing on the primary
	Overlapping int // writes acknowledged while two servers accepted writes
	Outage      time.Duration
}

// A Failure reports a line of a script whose expectation was not met.
type Failure struct {
	Line     Line
	After    time.Duration // time since the start of the script
	Observed string
}

func (f *Failure) Error() string {
	return fmt.Sprintf("line %d, %q: failed after %s: %s", f.Line.Number, f.Line.Text, f.After.Round(time.Millisecond), f.Observed)
}

// Run runs a script in a World and reports its progress through logf. It returns a *Failure if an
// expectation was not met.
func Run(ctx context.Context, s Script, w World, logf func(format string, args ...any)) error {
	roles, err := w.Begin(ctx)
	if err != nil {
		return fmt.Errorf("prepare the cluster: %w", err)
	}
	logf("%s is the primary, and clients are writing", roles.Primary)
	r := runner{world: w, roles: roles, logf: logf}
	for _, line := range s.Lines {
		if line.Mode == Finally {
			continue
		}
		if err := r.runLine(ctx, line); err != nil {
			return err
		}
	}

	v, err := w.Finish(ctx)
	if err != nil {
		return fmt.Errorf("heal the faults and evaluate the results: %w", err)
	}
	logf("result: %d writes acknowledged, %d lost, %d acknowledged by two servers at the same time, longest outage %s", v.Acked, v.Lost, v.Overlapping,
		v.Outage.Round(time.Millisecond))
	return r.checkFinalState(ctx, s, v)
}

type runner struct {
	world World
	roles InitialRoles
	logf  func(string, ...any)
}

// resolveNode returns the name of the node that w currently refers to.
func (r runner) resolveNode(ctx context.Context, w NodeRef) (string, error) {
	if w != Primary {
		return r.resolveFixedNode(w)
	}
	observation, err := r.world.Observe(ctx)
	if err == nil && observation.Primary == "" {
		err = errors.New("the cluster currently has no primary")
	}
	return observation.Primary, err
}

// resolveFixedNode returns the name of the node for a reference that does not change during the
// script. It returns "" for NoNode.
func (r runner) resolveFixedNode(w NodeRef) (string, error) {
	i := map[NodeRef]int{Replica: 0, OtherReplica: 1}[w]
	switch {
	case w == NoNode:
		return "", nil
	case w == OldPrimary:
		return r.roles.Primary, nil
	case w == Witness && r.roles.Witness != "":
		return r.roles.Witness, nil
	case w == Witness || i >= len(r.roles.Replicas):
		return "", fmt.Errorf("this cluster has no %s", w)
	}
	return r.roles.Replicas[i], nil
}

func (r runner) runLine(ctx context.Context, line Line) error {
	if line.Mode != "" {
		return r.runExpectation(ctx, line)
	}
	if line.At >= 0 {
		if err := r.world.Advance(ctx, line.At-r.world.Elapsed(), neverDone); err != nil {
			return err
		}
	}

	if line.Action == Wait {
		return r.world.Advance(ctx, line.For, neverDone)
	}
	node, err := r.resolveNode(ctx, line.Node)
	if err != nil {
		return &Failure{line, r.world.Elapsed(), err.Error()}
	}
	r.logf("%8s  %s %s", r.world.Elapsed().Round(time.Millisecond), line.Action, node)
	if err := r.world.Do(ctx, line.Action, node); err != nil {
		return fmt.Errorf("line %d, %q: %w", line.Number, line.Text, err)
	}
	return nil
}

func neverDone() bool { return false }

// runExpectation waits until the line's check holds. For a keep line, it verifies that the check
// holds for the whole duration.
func (r runner) runExpectation(ctx context.Context, line Line) error {
	first, err := r.world.Observe(ctx)
	if err != nil {
		return fmt.Errorf("line %d, %q: %w", line.Number, line.Text, err)
	}
	ackedBefore, last := first.Acked, errors.New("the check was never evaluated")
	evaluate := func() error {
		observation, err := r.world.Observe(ctx)
		if err != nil {
			return err
		}
		return r.evaluateCheck(line.Check, observation, ackedBefore)
	}

	limit := line.For
	done := func() bool { last = evaluate(); return last == nil }
	if line.Mode == Keep {
		done = func() bool { last = evaluate(); return last != nil }
	} else {
		limit *= r.world.TimeoutFactor()
	}

	if err := r.world.Advance(ctx, limit, done); err != nil {
		return fmt.Errorf("line %d, %q: %w", line.Number, line.Text, err)
	}
	if last != nil {
		return &Failure{line, r.world.Elapsed(), last.Error()}
	}
	r.logf("%8s  passed: %s", r.world.Elapsed().Round(time.Millisecond), line.Text)
	return nil
}

// checkFinalState evaluates the finally lines, and the invariants that apply to every script.
func (r runner) checkFinalState(ctx context.Context, s Script, v Verdict) error {
	fail := func(line Line, format string, args ...any) error {
		return &Failure{line, r.world.Elapsed(), fmt.Sprintf(format, args...)}
	}
	always := Line{Number: 0, Text: "(invariant of every scenario)"}
	switch {
	case v.Acked == 0:
		return fail(always, "no write was ever acknowledged, so the scenario tested nothing")
	case v.Overlapping > 0:
		return fail(always, "%d writes were acknowledged by two servers in overlapping time", v.Overlapping)
	case v.Lost > 0 && !s.Cluster.Async:
		return fail(always, "%d acknowledged writes were lost", v.Lost)
	}

	observation, err := r.world.Observe(ctx)
	if err != nil {
		return err
	}
	for _, line := range s.Lines {
		switch c := line.Check; {
		case line.Mode != Finally:
		case c.Condition == Lost && v.Lost > c.MaxLost:
			return fail(line, "%d acknowledged writes were lost", v.Lost)
		case c.Condition == Outage && v.Outage >= c.MaxOutage*r.world.TimeoutFactor():
			return fail(line, "the longest outage was %s", v.Outage)
		case c.Condition.isFinal():
		default:
			if err := r.evaluateCheck(c, observation, 0); err != nil {
				return fail(line, "%v", err)
			}
		}
	}

	return nil
}

// evaluateCheck returns an error that explains why the check does not hold, or nil if it holds.
func (r runner) evaluateCheck(c Check, s Observation, ackedBefore int) error {
	who, err := r.resolveFixedNode(c.Node)
	if c.Node == Primary {
		who, err = s.Primary, nil
	}
	if err != nil {
		return err
	}
	unless := func(ok bool, format string, args ...any) error {
		if ok {
			return nil
		}
		return fmt.Errorf(format, args...)
	}

	switch c.Condition {
	case PrimaryIs:
		return unless(s.Primary != "" && (s.Primary == who) != c.Negated,
			"the primary is %q, in phase %s (%v)", s.Primary, s.Phase, s.CurrentReasons)
	case Replicates:
		return s.CheckReplica(who)
	case AllReplicate:
		var all []error
		for _, n := range append(slices.Clone(r.roles.Replicas), r.roles.Primary) {
			if n != s.Primary {
				all = append(all, s.CheckReplica(n))
			}
		}
		return errors.Join(all...)

	case ReadOnly:
		return unless(!slices.Contains(s.Writable, who), "%s accepts writes", who)
	case ClientsWrite:
		return unless(s.Acked > ackedBefore, "no write was acknowledged; the primary is %q, in phase %s (%v)", s.Primary, s.Phase,
			s.CurrentReasons)
	case VIPOnNode:
		return unless(slices.Equal(s.VIPHolders, []string{who}), "the VIP is on %v", s.VIPHolders)
	case SingleVIPHolder:
		return unless(len(s.VIPHolders) <= 1, "the VIP is on %v", s.VIPHolders)
	case OneWriter:
		return unless(len(s.Writable) <= 1, "several servers accept writes: %v", s.Writable)
	case PhaseIs:
		return unless(s.Phase == c.Phase, "the phase is %s, and the primary is %q (%v)", s.Phase, s.Primary, s.CurrentReasons)
	case Refused:
		return unless(s.Refused, "no request was refused")
	}

	return r.checkReasons(c, s)
}

// checkReasons compares the expected reason codes with the observed ones.
func (r runner) checkReasons(c Check, s Observation) error {
	trace, err := s.Trace()
	if err != nil {
		return err
	}
	if c.Condition == ReasonIs {
		if slices.Contains(trace, c.Reasons[0]) || slices.Contains(s.CurrentReasons, c.Reasons[0]) {
			return nil
		}
		return fmt.Errorf("the record changed with the reasons %v, and the current reasons are %v", trace, s.CurrentReasons)
	}

	want := c.Reasons
	for _, t := range trace {
		if len(want) > 0 && t == want[0] {
			want = want[1:]
		}
	}

	if len(want) > 0 {
		return fmt.Errorf("the record changed with the reasons %v; %s is missing", trace, want[0])
	}
	return nil
}
