package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// This file simulates a service cluster: its layout, the service on each host, and the parts of the
// agent that observe the service.

// serviceChecks are the names of the health checks of the simulated service.
var serviceChecks = [...]string{"page", "backend"}

// servicePorts are the ports of the simulated service.
var servicePorts = []uint16{80}

// maxListenerDelay is the longest time that an agent needs to notice that the service has stopped
// or started.
const maxListenerDelay = 100 * time.Millisecond

// forever is the lifetime of a VIP that another program has bound.
const forever = cluster.Instant(math.MaxInt64)

// service simulates a program without data, such as a proxy.
type service struct {
	h        *host
	up, hung bool
	// breaks counts, for each check, the active faults that make it fail.
	breaks [len(serviceChecks)]int
}

// isHealthy reports whether the service responds and would pass all its checks.
func (s *service) isHealthy() bool {
	return s.up && !s.hung && s.breaks == [len(serviceChecks)]int{}
}

func (s *service) start() {
	if !s.up && s.h.up {
		s.setRunning(true)
	}
}

func (s *service) stop() { s.setRunning(false) }

func (s *service) setRunning(up bool) {
	s.up, s.hung = up, false
	s.h.markFaulted()
	s.h.w.trace(string(s.h.name), "service running: %t", up)
	if a := s.h.agent; a != nil {
		a.runAfter(a.w.randomDuration(maxListenerDelay/2, maxListenerDelay), func() { a.readListeners(); a.tick() })
	}
}

// breakCheck adds a fault that makes a check fail, or removes one if by is -1.
func (s *service) breakCheck(check, by int) {
	s.breaks[check] += by
	s.h.markFaulted()
	s.h.w.trace(string(s.h.name), "check %s would fail: %t", serviceChecks[check], s.breaks[check] > 0)
}

// answersOnVIP reports whether a client's packet to the VIP would reach the service on this host.
// That includes a VIP that is no longer announced, because clients may have a stale ARP entry.
func (h *host) answersOnVIP() bool {
	bound, _ := h.vipStatus()
	return bound && h.gateAllowsRequests()
}

// runService simulates one service cluster: it injects random faults, waits for recovery, and then
// tests single failures in the recovered cluster.
func (w *world) runService(seed uint64) {
	w.startRandomService()
	w.maybeAddLeaseFaults(seed)
	if w.advance(); w.result.Violation == "" {
		w.runServiceExperiments()
	}
	w.run()
}

// startRandomService chooses a random layout and random settings, and starts the cluster.
func (w *world) startRandomService() {
	r, p := w.rng, &w.params
	s := cluster.Settings{Cluster: "sim", Service: true, Durability: cluster.Async, Drift: 0.01, CoolDown: time.Minute, MaxPerHour: 3}
	profile := w.chooseTiming(&s)
	if profile == "short" {
		s.Lease = 250 * time.Millisecond
	}
	layout := []struct{ services, witnesses, storeHosts int }{{2, 1, 0}, {2, 1, 0}, {2, 0, 3}, {2, 0, 3}, {3, 0, 0}, {2, 3, 0}}[r.IntN(6)]
	for i := range layout.services {
		s.Nodes = append(s.Nodes, cluster.Node{Name: cluster.NodeName(fmt.Sprintf("lb%d", i+1)), Role: cluster.DataRole, Preference: r.IntN(100)})
	}
	for i := range layout.witnesses {
		s.Nodes = append(s.Nodes, cluster.Node{Name: cluster.NodeName(fmt.Sprintf("w%d", i+1)), Role: cluster.WitnessRole})
	}
	w.settings, p.externalStoreHosts = s, layout.storeHosts

	every := []time.Duration{250 * time.Millisecond, time.Second}[r.IntN(2)]
	p.checks = detect.CheckLimits{Every: every, Timeout: every * time.Duration(1+r.IntN(2)), Fall: 1 + r.IntN(3), Rise: 1 + r.IntN(2)}
	p.maxLinkDelay = []time.Duration{time.Millisecond, 5 * time.Millisecond, 20 * time.Millisecond}[r.IntN(3)]
	p.adopted = r.IntN(2) == 0
	p.faultPeriod, p.faultInterval = w.randomDuration(30*time.Second, time.Minute), w.randomDuration(s.GracePeriod(), 4*s.GracePeriod())
	w.result.Description = fmt.Sprintf("service on %d nodes, %d witnesses, %d external store hosts, %s; checks %+v; link delay up to %s, adopted: %t, a fault about every %s",
		layout.services, layout.witnesses, layout.storeHosts, profile, p.checks, p.maxLinkDelay, p.adopted, p.faultInterval.Round(time.Millisecond))
	w.trace("", "%s", w.result.Description)

	w.buildCluster()
	if p.adopted {
		w.nodes[r.IntN(layout.services)].vip = vipState{bound: true, until: forever}
	}
	w.chaos.start(w)
}

// serviceHosts returns the hosts that run the service.
func (w *world) serviceHosts() []*host {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(h *host) bool { return h.svc == nil })
}

// activeHost returns the host that the record in the store names as active, or nil.
func (w *world) activeHost() *host { return w.hostByName(w.store.record.value.Primary) }

// watchService starts the listener watch and the health checks of the local service.
func (a *agent) watchService() {
	a.readListeners()
	limits := a.w.params.checks
	trackers := make([]detect.CheckTracker, len(serviceChecks))
	report := func() {
		var results []cluster.CheckResult
		for _, t := range trackers {
			results = append(results, t.Result())
		}
		a.n.UpdateServiceChecks(results)
	}
	for i, name := range serviceChecks {
		trackers[i] = detect.NewCheckTracker(name, limits)
		var run func()
		run = func() {
			outcome, detail, takes := a.h.svc.runCheck(i)
			a.runAfter(max(takes, limits.Every), run)
			a.runAfter(takes, func() {
				before := trackers[i].Result()
				if trackers[i] = trackers[i].Observe(outcome, detail, a.h.clock()); trackers[i].Result() != before {
					report()
					a.tick()
				}
			})
		}
		a.runAfter(a.w.randomDuration(0, limits.Every), run)
	}
	report()
}

// runCheck returns the result of one run of a check, and how long the run takes. The check of the
// backend fails by a timeout.
func (s *service) runCheck(check int) (outcome cluster.CheckState, detail string, takes time.Duration) {
	switch {
	case !s.up:
		return cluster.CheckFailing, "connection refused", time.Millisecond
	case s.hung, s.breaks[check] > 0 && serviceChecks[check] == "backend":
		return cluster.CheckFailing, "timeout", s.h.w.params.checks.Timeout
	case s.breaks[check] > 0:
		return cluster.CheckFailing, "status 503", time.Millisecond
	}
	return cluster.CheckPassing, "", time.Millisecond
}

func (a *agent) readListeners() {
	var listening []uint16
	if a.h.svc.up {
		listening = servicePorts
	}
	a.n.UpdateServicePorts(servicePorts, listening)
}

// probeActiveService repeatedly connects to the service of another node through the VIP while that
// node is active. As in package agent, failures count only after a success in the same epoch.
func (a *agent) probeActiveService(of *host) {
	var tracker detect.HealthTracker
	var answeredEpoch cluster.Epoch
	var last cluster.HealthState
	a.runEvery(a.w.params.limits.Normal, func() {
		r, now := a.n.Cache.Record, a.h.clock()
		result := detect.ProbeResult{Sent: now, ProbeOutcome: detect.Refused, Error: "no connection"}
		if of.answersOnVIP() && of.svc.up && a.w.net.isConnected(a.h.i, of.i) {
			result = detect.ProbeResult{Sent: now, ProbeOutcome: detect.Responded}
		}
		var seen cluster.HealthResult
		if r.Primary == of.name && r.Phase == cluster.PhaseSteady && (answeredEpoch == r.Epoch || result.ProbeOutcome == detect.Responded) {
			if answeredEpoch != r.Epoch {
				answeredEpoch, tracker = r.Epoch, detect.NewHealthTracker(detect.PortProbe, a.w.params.limits)
			}
			tracker = tracker.ProbeStarted(now, 0).Observe(now, result)
			seen = tracker.Evaluate(now)
		}
		if seen.State != last {
			last = seen.State
			a.n.UpdateProbeResultsFor(of.name, func(v *cluster.NodeView) { v.Port = seen })
			a.tick()
		}
	})
}

// releaseServiceHost removes the VIP and the gate when the agent stops.
func (h *host) releaseServiceHost() {
	if h.gate.mode != reconcile.GateMissing {
		h.vip, h.gate = vipState{}, gate{mode: reconcile.GateMissing}
	}
}
