package operation

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// clusterRun plans and executes an operation in one cluster.
type clusterRun struct {
	agentSession
	run    *Run
	result Result

	planned        api.Status          // the status on which the plan is based
	latest         statusWithForecasts // the input of the latest decision
	epoch          cluster.Epoch       // the expected epoch; 0 until the cluster has been seen steady
	progress       clusterProgress
	commandEndedAt time.Time
	host           string // the address of the host that this cluster has reserved
}

// readStatusAndUpdateResult returns the cluster's status, and notes its state in the result.
func (c *clusterRun) readStatusAndUpdateResult(ctx context.Context) (api.Status, error) {
	st, err := c.readStatus(ctx)
	if err == nil {
		c.result.Primary = st.Primary
		c.result.Maintenance = nodesWhere(st, func(n api.NodeStatus) bool { return maintenanceOf(st, n.Name) != nil })
	}
	return st, err
}

// decideNextStep returns the next step for the cluster's current state.
func (c *clusterRun) decideNextStep(ctx context.Context) (step, error) {
	c.progress.command.sinceEnd = time.Since(c.commandEndedAt)
	st, err := c.readStatusAndUpdateResult(ctx)
	if err != nil {
		return step{}, err
	}
	forecasts, err := c.readForecasts(ctx, c.run.goal.nodeSetsToForecast(st, c.progress))
	if err != nil {
		return step{}, err
	}
	c.latest = statusWithForecasts{Status: st, forecasts: forecasts}
	return c.run.goal.nextStep(c.latest, c.progress), nil
}

// plan decides whether the cluster needs changes, and whether they can start.
func (c *clusterRun) plan(ctx context.Context) error {
	st, err := c.readStatusAndUpdateResult(ctx)
	if err != nil {
		return &errorWithState{StateUnreachable, err.Error()}
	}
	if c.progress.completed, err = c.run.Journal.load(st); err != nil {
		return err
	}
	s, err := c.decideNextStep(ctx)
	for began := time.Now(); err == nil && s.kind == stepWait && !s.isExpected && time.Since(began) < c.run.planGracePeriod; {
		clock.Sleep(ctx, c.run.pollInterval)
		s, err = c.decideNextStep(ctx)
	}
	if err != nil {
		return &errorWithState{StateUnreachable, err.Error()}
	}
	c.planned, c.result.Plan, c.result.State = c.latest.Status, c.run.goal.describeRemainingSteps(c.latest, c.progress), StatePlanned
	switch {
	case s.kind == stepDone:
		c.result.State = StateUnchanged
	case s.kind == stepRefuse, s.kind == stepWait && !s.isExpected:
		return &errorWithState{StateRefused, s.text}
	case s.kind == stepWait:
		c.result.Plan.Note = strings.TrimPrefix(c.result.Plan.Note+"; waits first, because "+s.text, "; ")
	}
	return c.checkNoUnexpectedEpochChange()
}

// checkNoUnexpectedEpochChange returns an error if the cluster had a failover or switchover that
// this run did not request.
func (c *clusterRun) checkNoUnexpectedEpochChange() error {
	st := c.latest.Status
	if _, isChanging := waitStepUntilSteady(st); c.epoch == 0 && !isChanging {
		c.epoch = st.Epoch
	}
	if c.epoch == 0 || st.Epoch <= c.epoch || c.run.Independent {
		return nil
	}
	return fmt.Errorf("unexpected failover or switchover: the epoch is %d instead of %d (%s): %s",
		st.Epoch, c.epoch, st.Headline(), timeline.FormatReason(st.Reason, st.Detail))
}

// execute performs the operation's steps until the cluster has reached the desired state and has
// passed the final check.
func (c *clusterRun) execute(ctx context.Context) error {
	mustObserve := false // If true, observe the cluster for Pause before the next node or the end.
	for {
		s, err := c.waitForNextStep(ctx, 0)
		if err == nil && mustObserve && (s.kind == stepDone || s.node.Name != "") {
			mustObserve = false
			s, err = c.waitForNextStep(ctx, c.run.Pause)
		}
		if err != nil || s.kind == stepDone {
			return err
		}
		if s.node.Name != "" && c.host != s.node.Address {
			if err := c.reserveHost(ctx, s.node.Address); err != nil {
				return err
			}
			continue // the cluster may have changed during the wait for the host
		}
		if err := c.perform(ctx, s); err != nil {
			return err
		}
		mustObserve = s.node.Name == "" || s.completesNode
	}
}

// waitForNextStep polls the cluster until pause has passed and the next step is not a wait step, and
// returns that step. The timeout counts only time without progress, so a replica that is catching
// up may take as long as it needs.
func (c *clusterRun) waitForNextStep(ctx context.Context, pause time.Duration) (step, error) {
	pauseEnd := time.Now().Add(pause)
	deadline, leastBacklog := pauseEnd.Add(c.run.Timeout), uint64(math.MaxUint64)
	for ctx.Err() == nil {
		s, err := c.decideNextStep(ctx)
		stateAtDeadline := StateTimedOut
		if err != nil {
			s, stateAtDeadline = waitStep("%v", err), StateUnreachable
		} else if err := c.checkNoUnexpectedEpochChange(); err != nil {
			return s, err
		} else if c.latest.Epoch < c.epoch {
			s = waitStep("the agent of %s still reports epoch %d", c.latest.Node, c.latest.Epoch)
		}
		if s.backlog > 0 && s.backlog < leastBacklog {
			deadline, leastBacklog = time.Now().Add(c.run.Timeout), s.backlog
		}
		switch {
		case s.kind == stepRefuse:
			c.progress.hasConflict = s.isConflict
			return s, &errorWithState{StateRefused, s.text}
		case s.kind != stepWait && !time.Now().Before(pauseEnd):
			return s, nil
		case s.kind != stepWait:
			c.notify(EventWait, fmt.Sprintf("observing the cluster for %s", pause))
		case ctx.Err() == nil && time.Now().After(deadline):
			return s, &errorWithState{stateAtDeadline, fmt.Sprintf("no progress for %s (--timeout): %s", c.run.Timeout, s.text)}
		default:
			c.notify(EventWait, s.text)
		}
		clock.Sleep(ctx, c.run.pollInterval)
	}
	return step{}, ctx.Err()
}

// perform submits the request of a step, or runs its command.
func (c *clusterRun) perform(ctx context.Context, s step) error {
	c.notify(EventStep, s.text)
	if s.kind == stepCommand {
		return c.runCommand(ctx, s.node)
	}
	q := s.request
	if s.completesNode {
		c.progress.completed = append(c.progress.completed, q.Node)
	}
	// Save the journal before every request. An unwritable journal is then detected before the
	// first change.
	if err := c.run.Journal.save(c.planned, c.progress.completed); err != nil {
		return err
	}
	if q.Kind == cluster.RequestMaintenance && q.Expect == cluster.ExpectNoEntry {
		c.progress.added = append(c.progress.added, q.Node)
	}
	state, err := c.agentSession.submitAndWait(ctx, q, c.run.Timeout)
	c.result.Changed = c.result.Changed || state.ID != "" && state.Status != api.Refused
	if err == nil && q.Kind == cluster.RequestSwitchover {
		c.epoch = state.Epoch
	}
	return err
}

func (c *clusterRun) runCommand(ctx context.Context, n api.NodeStatus) error {
	c.result.Changed, c.progress.command = true, commandState{node: n.Name, incarnation: n.ServerIncarnation}
	err := c.run.runCommand(ctx, c.Name, n, func(line string) { c.notify(EventOutput, line) })
	if err != nil {
		return fmt.Errorf("the command for node %s failed: %w", n.Name, err)
	}
	c.progress.command.hasSucceeded, c.commandEndedAt = true, time.Now()
	return nil
}

// reserveHost waits until no other cluster's operation is using the host, and reserves the host. It
// fails if the run has stopped. A command that failed in one cluster is therefore not started on
// further nodes of other clusters.
func (c *clusterRun) reserveHost(ctx context.Context, address string) error {
	c.releaseHost()
	c.notify(EventWait, "another cluster is working on host "+address)
	if err := c.run.hosts.acquire(ctx, address); err != nil {
		return err
	}
	c.host = address
	if c.run.hasStopped() {
		return &errorWithState{StateStopped, "another cluster had a problem"}
	}
	return nil
}

func (c *clusterRun) releaseHost() {
	if c.host != "" {
		c.run.hosts.release(c.host)
		c.host = ""
	}
}

// cleanUp submits the operation's cleanup requests after a run has stopped early. It also works
// after the user has interrupted the command.
func (c *clusterRun) cleanUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	st, err := c.readStatusAndUpdateResult(ctx)
	if err != nil {
		return // the result already names a problem, and a later run continues from any state
	}
	for _, q := range c.run.goal.cleanupRequests(st, c.progress) {
		if _, err := c.agentSession.submitAndWait(ctx, q, callTimeout); err != nil {
			c.result.Problem += "; then " + err.Error()
		}
	}
}

// collectOutages adds the failovers and switchovers since the plan to the result.
func (c *clusterRun) collectOutages(ctx context.Context) error {
	st, err := c.readStatusAndUpdateResult(ctx)
	if err != nil {
		return &errorWithState{StateUnreachable, "its outages are unknown: " + err.Error()}
	}
	first := c.planned.Epoch + 1
	if c.planned.Phase != cluster.PhaseSteady {
		first = c.planned.Epoch
	}
	if st.Epoch < first {
		return nil
	}
	if c.result.Outages, err = ReadOutages(ctx, c.agent, st, func(s timeline.Switch) bool { return s.Epoch >= first }); err != nil {
		return &errorWithState{StateUnreachable, "its outages are unknown: " + err.Error()}
	}
	return nil
}

func (c *clusterRun) notify(kind EventKind, text string) {
	c.run.notify(Event{Kind: kind, Cluster: c.Name, Text: text})
}
