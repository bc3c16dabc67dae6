package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/reconcile"
)

// Faults that only a service has.
const (
	CheckFails           Fault = "check-fails"
	CheckFlaps           Fault = "check-flaps"
	CheckFailsEverywhere Fault = "check-fails-everywhere"
	StrayVIP             Fault = "stray-vip" // another program binds the VIP on a standby node
)

// serviceFaults lists the faults that the injector chooses from for a service. No older agent can
// run a service, and a service has no disk to fill.
var serviceFaults = append(slices.DeleteFunc(slices.Clone(randomFaults[:]),
	func(f Fault) bool { return f == DiskFull || f == OlderAgent || f == NodeListChange }),
	CheckFails, CheckFails, CheckFlaps, CheckFailsEverywhere, StrayVIP)

// faultsOf returns the faults that the injector chooses from.
func faultsOf(service bool) []Fault {
	if service {
		return serviceFaults
	}
	return randomFaults[:]
}

// injectServiceFault injects a fault into the service on the given host.
func (c *faultInjector) injectServiceFault(f Fault, h *host) {
	w, s, check := c.w, h.svc, c.w.rng.IntN(len(serviceChecks))
	switch f {
	case ServerCrash:
		s.stop()
		c.scheduleUndo(10*time.Millisecond, 10*time.Second, s.start)
	case ServerHang:
		s.hung = s.up
		c.scheduleUndo(10*time.Millisecond, 10*time.Second, func() { s.hung = false; h.markFaulted() })
	case CheckFails:
		c.breakCheck(s, check, 0, w.randomDuration(0, 15*time.Second))
	case CheckFlaps:
		at := time.Duration(0)
		for range 5 {
			lasts := w.randomDuration(0, 4*time.Second)
			c.breakCheck(s, check, at, lasts)
			at += lasts + w.randomDuration(0, 4*time.Second)
		}
	case CheckFailsEverywhere:
		lasts := w.randomDuration(0, 15*time.Second)
		for _, o := range w.serviceHosts() {
			c.breakCheck(o.svc, check, w.randomDuration(0, time.Second), lasts)
		}
	case StrayVIP:
		for _, o := range w.serviceHosts() {
			if o != w.activeHost() && o.isManaged() { // on other hosts, nothing can stop the other program
				o.vip = vipState{bound: true, until: forever}
			}
		}
	}
}

// isManaged reports whether the host has a gate, or its agent has had time to install one.
func (h *host) isManaged() bool {
	a := h.agent
	return h.gate.mode != reconcile.GateMissing || a != nil && a.n.AppliedRecordRev != 0 && !a.lanes.HasRunningSteps()
}

// breakCheck makes a check fail after a delay, for the given time.
func (c *faultInjector) breakCheck(s *service, check int, delay, lasts time.Duration) {
	c.w.scheduleAfter(delay, func() {
		if c.endedAt == 0 {
			s.breakCheck(check, 1)
			c.scheduleUndo(lasts, lasts, func() { s.breakCheck(check, -1) })
		}
	})
}

// interruptAdoption sometimes kills the agent of the host that has the VIP from another program,
// just after the host was adopted. It may then hold a lease and have no gate yet.
func (c *faultInjector) interruptAdoption(h *host) {
	w := c.w
	if !w.withProbability(0.5) {
		return
	}
	w.scheduleAfter(w.randomDuration(0, 4*w.params.maxLinkDelay), func() {
		h.markFaulted()
		h.killAgent()
		c.scheduleUndo(2*w.settings.GracePeriod(), 4*w.settings.GracePeriod(), h.startAgent)
	})
}
