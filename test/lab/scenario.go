package lab

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/scenario"
)

// labWorld implements scenario.World, so that a script can run on a lab.
type labWorld struct {
	l          *Lab
	load       *load.Client
	begun      time.Time
	loadOffset time.Duration // start of the script, measured from the start of the load
	epoch      cluster.Epoch // epoch at the start of the script
	refused    bool          // whether the cluster has refused a request
}

var _ scenario.World = (*labWorld)(nil)

// labTimeoutFactor multiplies the timeouts of a script that runs on a lab, because the machine may
// be slow or busy with other labs.
const labTimeoutFactor = 5

// MinEpochDuration is shorter than any epoch in which clients write. On a busy machine, the primary
// role may move to another node and back while clients write, and that must not count as two
// simultaneous writers.
const MinEpochDuration = 500 * time.Millisecond

// RunScenario runs a script on the lab and reports its progress through logf. It heals all injected
// faults at the end.
func (l *Lab) RunScenario(ctx context.Context, s scenario.Script, logf func(string, ...any)) error {
	c := s.Cluster
	switch {
	case l.Options.Service != nil:
		return errors.New("scenarios need a database lab: create the lab without --service")
	case !s.RunsIn(scenario.InLab):
		return fmt.Errorf("this scenario runs only in the %s: %s", s.OnlyIn, s.OnlyInReason)
	case c.Servers != l.Options.Servers || c.Witness != l.Witness:
		return fmt.Errorf("this scenario needs %s, but the lab has %d servers (witness: %t)", c, l.Options.Servers, l.Witness)
	}

	w := &labWorld{l: l}
	err := scenario.Run(ctx, s, w, logf)
	if w.load != nil {
		w.load.Stop()
	}
	if err != nil {
		_, heal := l.Faults.Heal(ctx)
		return errors.Join(err, heal)
	}
	return nil
}

// Begin implements scenario.World.
func (w *labWorld) Begin(ctx context.Context) (scenario.InitialRoles, error) {
	if err := w.l.WaitSteady(ctx); err != nil {
		return scenario.InitialRoles{}, err
	}
	st, err := w.l.Agents.latestStatus(ctx)
	if err != nil {
		return scenario.InitialRoles{}, err
	}
	if w.load, err = w.l.Load.Start(ctx, load.Options{}); err != nil {
		return scenario.InitialRoles{}, err
	}
	if _, err := w.load.WaitForAck(ctx, warmUpTime, func(load.Ack) bool { return true }); err != nil {
		return scenario.InitialRoles{}, err
	}
	w.begun, w.loadOffset, w.epoch = time.Now(), w.load.Now(), st.Epoch
	cast := scenario.InitialRoles{Primary: string(st.Primary),
		Replicas: slices.DeleteFunc(w.l.DataNodes(), func(n string) bool { return n == string(st.Primary) })}
	if w.l.Witness {
		cast.Witness = witnessName
	}
	return cast, nil
}

// Do implements scenario.World.
func (w *labWorld) Do(ctx context.Context, a scenario.Action, node string) error {
	switch a {
	case scenario.Heal:
		_, err := w.l.Faults.Heal(ctx)
		return err
	case scenario.Switchover:
		if err := w.l.Agents.Switchover(ctx, node); err != nil {
			w.refused = true
		}
		return nil
	}

	f, err := FaultByName(string(a))
	if err != nil {
		return fmt.Errorf("the lab does not support the action %s: %w", a, err)
	}
	if node == "" {
		if node, err = w.l.Faults.DefaultTarget(ctx, f); err != nil {
			return err
		}
	}
	return w.l.Faults.Inject(ctx, f, node)
}

// Advance implements scenario.World.
func (w *labWorld) Advance(ctx context.Context, d time.Duration, done func() bool) error {
	end, tick := time.NewTimer(d), time.NewTicker(conditionPollInterval)
	defer end.Stop()
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-end.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Elapsed implements scenario.World.
func (w *labWorld) Elapsed() time.Duration { return time.Since(w.begun) }

// TimeoutFactor implements scenario.World.
func (w *labWorld) TimeoutFactor() time.Duration { return labTimeoutFactor }

// Observe implements scenario.World.
func (w *labWorld) Observe(ctx context.Context) (scenario.Observation, error) {
	st, err := w.l.Agents.latestStatus(ctx)
	if err != nil {
		return scenario.Observation{}, err
	}
	s := scenario.Observation{Primary: string(st.Primary), Phase: st.Phase, Writable: w.l.Servers.WritableNodes(ctx), Refused: w.refused,
		CurrentReasons: []cluster.Reason{st.Reason}}
	for _, a := range w.load.Journal().Acks {
		if a.Acked >= w.loadOffset {
			s.Acked++
		}
	}

	s.CheckReplica = func(node string) error { return w.l.Replication.checkReplica(ctx, node, s.Primary) }
	s.Trace = func() ([]cluster.Reason, error) { return w.changeReasons(ctx, s.Primary) }
	if s.VIPHolders, err = w.l.VIPs.HoldersOf(ctx, w.l.WriterVIPs()[0]); err != nil {
		return scenario.Observation{}, err
	}
	return s, nil
}

// changeReasons reads the history and returns the reasons for all record changes since the script
// started.
func (w *labWorld) changeReasons(ctx context.Context, node string) ([]cluster.Reason, error) {
	if node == "" {
		return nil, errors.New("cannot read the history: the cluster has no primary")
	}
	c := api.NewClient(w.l.ControlSocket(node))
	defer c.Close()
	all, err := c.History(ctx)
	if err != nil {
		return nil, err
	}
	var why []cluster.Reason
	for _, s := range all {
		if s.First <= w.epoch {
			continue
		}
		for _, ch := range s.Changes {
			why = append(why, ch.Why)
		}
	}
	return why, nil
}

// Finish implements scenario.World.
func (w *labWorld) Finish(ctx context.Context) (scenario.Verdict, error) {
	if _, err := w.l.Faults.Heal(ctx); err != nil {
		return scenario.Verdict{}, err
	}
	if err := w.l.RestoreSteadyState(ctx); err != nil {
		return scenario.Verdict{}, err
	}
	if err := w.load.WaitForAckOnEachHost(ctx, w.load.Now()); err != nil {
		return scenario.Verdict{}, err
	}
	v, err := w.l.Load.Evaluate(ctx, w.load.Stop(), FaultSpan{InjectedAt: w.loadOffset, HealedAt: math.MaxInt64}, MinEpochDuration)
	if err != nil {
		return scenario.Verdict{}, err
	}
	return scenario.Verdict{Acked: v.Acknowledged, Lost: v.Lost, Overlapping: v.DoubleWriters,
		Outage: time.Duration(v.OutageMS * float64(time.Millisecond))}, nil
}
