package wholeagent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const (
	checkInterval = 500 * time.Millisecond
	recoveryLimit = 100 * time.Second
	// operatorDelay is how long the operator leaves the recovery to Baton.
	operatorDelay = 3 * time.Second
)

// Result is the outcome of a run.
type Result struct {
	Violation string // empty if the run passed
	Trace     []string
	Counts    map[string]int // how often each kind of event or check occurred
}

// Run starts the plan's cluster and injects its faults.
func Run(t *testing.T, plan Plan) (result Result) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, plan)
		defer c.close()
		c.awaitRecovery()
		for i, r := range plan.Rounds {
			if !c.hasViolation() {
				c.tracef("", "ROUND %d", i+1)
				c.runRound(r)
			}
		}
		r := read(c.world, c.model.Result)
		result = Result{Violation: r.Violation, Trace: slices.Clone(r.Trace), Counts: c.counts}
	})
	return result
}

func (c *testCluster) runRound(r Round) {
	primary, began := c.primary(), c.now()
	hosts := append([]*host{primary}, slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return h == primary })...)
	hosts = append(hosts, primary) // SameHost
	before, _ := c.status(primary)
	c.round = r
	c.do(func() {
		for _, h := range c.hosts {
			h.roundFaults = nil
		}
	})
	var active []activeFault
	for i, f := range r.Faults {
		c.do(func() { c.nextFault, c.trigger = f, make(chan *host, 1) })
		h := c.watch(f.After, c.trigger)
		if c.hasViolation() {
			return // the trace must end with the violation
		}
		if h != nil {
			c.counts["faults at a change"]++
		}
		h = cmp.Or(h, hosts[f.Host])
		if f.needsServer() && !h.isData {
			h = hosts[1]
		}
		active = c.endFaults(active, func(a activeFault) bool { return a.EndsAfter > 0 && i > a.index+a.EndsAfter })
		if hosts[SameHost] = h; read(c.world, h.State).IsUp {
			active = append(active, activeFault{f, i, h, c.inject(f, h)})
			c.counts["faults"]++
		}
	}
	c.watch(r.Lasts, nil)
	c.checkReadiness(before)
	if r.MustServe && !c.canClientsWrite() {
		c.reportViolation("clients cannot write while the faults last")
	}

	c.endFaults(active, func(activeFault) bool { return true })
	if c.awaitRecovery() {
		c.checkHistory(before.Epoch, began)
	}
}

// activeFault is a fault of the current round that has started.
type activeFault struct {
	Fault
	index int
	host  *host
	ends  []func()
}

// endFaults ends the faults that are due, and returns the others.
func (c *testCluster) endFaults(active []activeFault, isDue func(activeFault) bool) []activeFault {
	for _, a := range active {
		if !isDue(a) {
			continue
		}
		c.tracef(a.host.name, "END %s", a.describe())
		c.do(func() {
			for _, end := range a.ends {
				end()
			}
			if a.Kind == PowerOff {
				a.host.PowerOn()
			}
		})
		c.startAgent(a.host)
	}
	return slices.DeleteFunc(active, isDue)
}

// watch checks the agents' reports for the given time. It returns early with a host from trigger.
func (c *testCluster) watch(d time.Duration, trigger <-chan *host) *host {
	for end := time.After(d); !c.hasViolation(); c.checkReports() {
		select {
		case h := <-trigger:
			return h
		case <-end:
			return nil
		case <-time.After(checkInterval - c.now()%checkInterval):
		}
	}
	return nil
}

// awaitRecovery acts as the service manager and the operator until the cluster is healthy.
func (c *testCluster) awaitRecovery() (hasRecovered bool) {
	began, operatorAt, healthyChecks := c.now(), operatorDelay, 0
	for !c.hasViolation() {
		for _, h := range c.hosts {
			c.startAgent(h)
		}
		c.watch(checkInterval, nil)
		err := c.checkRecovered()
		if err == nil {
			if healthyChecks++; healthyChecks == 3 {
				return true
			}
			continue
		}
		healthyChecks = 0
		switch waited := c.now() - began; {
		case waited > recoveryLimit:
			c.reportViolation("no recovery %s after the faults ended: %v", recoveryLimit, err)
		case waited >= operatorAt:
			operatorAt = waited + operatorDelay
			c.tracef("", "not recovered: %v", err)
			c.actAsOperator()
		}
	}
	return false
}

// actAsOperator restores each held server from the primary, because the model has no files for a rewind or a reclone.
func (c *testCluster) actAsOperator() {
	primary := c.primary()
	if primary == nil {
		return
	}
	status, err := c.status(primary)
	if err != nil || status.Health.WritablePrimary != primary.name {
		return
	}
	for _, n := range status.Nodes {
		h := c.hostByName(n.Name)
		if n.Held == "" || h == primary {
			continue
		}
		c.do(func() {
			h.RestoreFrom(primary.ModelHost)
			c.model.After(serverStartTime, h.StartServer)
		})
		c.createDataDir(h)
		c.counts["restored servers"]++
	}
}

// createDataDir creates the file by which the agent recognizes a data directory.
func (c *testCluster) createDataDir(h *host) {
	dir := read(c.world, h.dataDir)
	c.must(errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(dir+"/ibdata1", nil, 0o600)))
}

// primary returns the primary of the stored record, or nil.
func (c *testCluster) primary() *host {
	return read(c.world, func() *host { return c.hostByName(c.store.record.Primary) })
}

func (c *testCluster) status(h *host) (api.Status, error) {
	client := h.agent.client()
	if client == nil {
		return api.Status{}, fmt.Errorf("%s has no agent", h.name)
	}
	return client.Status(c.t.Context())
}
