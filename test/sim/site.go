package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// SiteCrash powers off all hosts in the primary's site at the same time.
const SiteCrash Fault = "site-crash"

// assignSites randomly decides the site of each node, whether commits need an acknowledgement from
// another site, and whether a whole site fails. It uses its own random generator.
func (w *world) assignSites(seed uint64, shape string) {
	s := &w.settings
	own := rand.New(rand.NewPCG(seed, 0x517e5))
	s.AcrossSites = own.IntN(4) != 0
	var at string
	switch {
	case shape == "5" && own.IntN(2) == 0, shape == "3+2" && own.IntN(2) == 0:
		at = "a a b b c"
		if own.IntN(2) == 0 {
			s.Nodes[4].Role = cluster.WitnessRole
		}
		w.params.siteLossRNG = own
	case shape == "3" && own.IntN(4) == 0:
		at = "a a b"
	default:
		return
	}

	for i, site := range strings.Fields(at) {
		s.Nodes[i].Site = site
	}
	s.StrictAcrossSites = s.RequiresRemoteAck() && rand.New(rand.NewPCG(seed, 0x5791c7)).IntN(3) == 0
}

// describeSites returns the sites of the nodes as text, or "" if no sites are configured.
func (w *world) describeSites() string {
	var at []string
	for _, n := range w.settings.Nodes {
		if n.Site != "" {
			at = append(at, n.Site)
		}
	}
	if len(at) == 0 {
		return ""
	}
	return fmt.Sprintf(" in %s (across sites: %t, strict: %t)", strings.Join(at, " "), w.settings.RequiresRemoteAck(), w.settings.StrictAcrossSites)
}

// hostsInSiteOf returns all hosts in the same site as node n.
func (w *world) hostsInSiteOf(n cluster.NodeName) (hosts []*host) {
	self, _ := w.settings.Node(n)
	for _, h := range w.nodes {
		if o, _ := w.settings.Node(h.name); o.Site == self.Site {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// remoteAckTimeout is how long a healthy cluster may take before another site acknowledges commits
// again.
const remoteAckTimeout = 5 * time.Minute

// scheduleSiteLoss schedules one failure of the primary's whole site, at a time when everything
// else is healthy. If commits are acknowledged by another site, the remaining nodes must fail over
// without an operator.
func (c *faultInjector) scheduleSiteLoss() {
	w := c.w
	w.scheduleAfter(time.Duration(w.params.siteLossRNG.Int64N(int64(w.params.faultPeriod))), func() {
		if c.endedAt != 0 {
			return
		}
		c.paused = true
		c.healAll()
		c.pollUntil(time.Minute, func() bool { return w.healthProblem() == "" && w.hasRemoteCandidate() }, func(ok bool) {
			if !ok { // the nodes are waiting for an operator
				c.paused = false
				return
			}
			// The primary uses another site's acknowledgements again only after a backoff that
			// grows with every fault. Pause the clients meanwhile, so that slow replicas do not
			// fall far behind.
			w.overrides.clientsPaused = true
			c.pollUntil(remoteAckTimeout, w.isReplicationSettled, func(bool) {
				w.overrides.clientsPaused = false
				w.scheduleAfter(2*time.Second+time.Duration(w.params.siteLossRNG.Int64N(int64(3*time.Second))), c.crashPrimarySite)
			})
		})
	})
}

func (c *faultInjector) crashPrimarySite() {
	w := c.w
	p := w.store.record.value.Primary
	lost, mustFailOver := w.hostsInSiteOf(p), w.settings.RequiresRemoteAck() && !w.params.hasSpareWitness && w.healthProblem() == "" && w.hasRemoteCandidate()
	// A recently recovered node stays in the ack set until it has fetched its lost transactions. If
	// it fails with the site, the election lacks its promise.
	for _, h := range lost {
		mustFailOver = mustFailOver && (h == w.hostByName(p) || w.now-h.lastFaultAt > w.recoveryTime())
	}
	c.recordCoverage(SiteCrash)
	w.checkForecastVerdict(slices.DeleteFunc(slices.Clone(w.nodes), func(h *host) bool { return slices.Contains(lost, h) }), w.now)
	w.trace("***", "%s: site of %s; automatic failover expected: %t", SiteCrash, p, mustFailOver)
	for _, h := range lost {
		h.markFaulted()
		h.crash()
	}
	back := func() {
		for _, h := range lost {
			h.start()
		}
		c.paused = false
	}

	elsewhere := func() bool {
		n := w.hostByName(w.store.record.value.Primary)
		return n != nil && !slices.Contains(lost, n)
	}
	c.pollUntil(5*time.Second+5*w.settings.Lease, elsewhere, func(ok bool) {
		if !ok && mustFailOver {
			w.reportViolation("the site of %s failed, but no node in another site was elected: %s", p, w.describeAgents())
			return
		}
		c.pollUntil(30*time.Second, func() bool { return elsewhere() && acceptsWrites(w.hostByName(w.store.record.value.Primary)) },
			func(ok bool) {
				if !ok && mustFailOver {
					w.reportViolation("the site of %s failed, but no node in another site accepts writes: %s", p, w.describeAgents())
					return
				}
				w.scheduleAfter(time.Duration(w.params.siteLossRNG.Int64N(int64(10*time.Second))), back)
			})
	})
}

// pollUntil polls cond until it is true or the timeout expires, and then calls then with the last
// result.
func (c *faultInjector) pollUntil(within time.Duration, cond func() bool, then func(bool)) {
	end := c.w.now + int64(within)
	var poll func()
	poll = func() {
		if is := cond(); is || c.w.now >= end {
			then(is)
			return
		}
		c.w.scheduleAfter(50*time.Millisecond, poll)
	}
	poll()
}

// isReplicationSettled reports whether all replicas have applied their relay logs and, if commits
// need a remote acknowledgement, only replicas in other sites are in the ack set.
func (w *world) isReplicationSettled() bool {
	r := w.store.record.value
	near := w.hostsInSiteOf(r.Primary)
	if slices.ContainsFunc(w.nodes, func(h *host) bool { return h.isData && len(h.srv.replica.relay) > 0 }) {
		return false
	}
	return !w.settings.RequiresRemoteAck() || r.Phase == cluster.PhaseSteady && len(r.CurrentAckQuorum().Members) > 0 &&
		!slices.ContainsFunc(r.CurrentAckQuorum().Members, func(m cluster.NodeName) bool {
			return slices.Contains(near, w.hostByName(m)) || !w.hostByName(m).srv.replica.sendsAcks
		})
}

// hasRemoteCandidate reports whether another site has a data node that is not held for an operator.
func (w *world) hasRemoteCandidate() bool {
	near := w.hostsInSiteOf(w.store.record.value.Primary)
	return slices.ContainsFunc(w.nodes, func(h *host) bool {
		return h.isData && !slices.Contains(near, h) && w.store.facts[h.name].value.HoldReason == ""
	})
}
