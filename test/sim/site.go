package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// SiteCrash takes the power from all hosts of the primary's site in one moment.
const SiteCrash Fault = "site-crash"

// sites draws, from numbers of their own, where the nodes are, whether commits are to be
// at another site, and whether a whole one is lost.
func (w *world) sites(seed uint64, shape string) {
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
		w.draw.site = own
	case shape == "3" && own.IntN(4) == 0:
		at = "a a b"
	default:
		return
	}

	for i, site := range strings.Fields(at) {
		s.Nodes[i].Site = site
	}
}

// whereabouts says so in words.
func (w *world) whereabouts() string {
	var at []string
	for _, n := range w.settings.Nodes {
		if n.Site != "" {
			at = append(at, n.Site)
		}
	}
	if len(at) == 0 {
		return ""
	}
	return fmt.Sprintf(" in %s (across sites: %t)", strings.Join(at, " "), w.settings.RequiresRemoteAck())
}

// siteOf are the hosts of a node's site.
func (w *world) siteOf(n cluster.NodeName) (hosts []*host) {
	self, _ := w.settings.Node(n)
	for _, h := range w.nodes {
		if o, _ := w.settings.Node(h.name); o.Site == self.Site {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// settles is within which time commits are at another site again once all is well.
const settles = 5 * time.Minute

// loseSite has the primary's site be lost while all else is well, once in a run. Where
// commits are to be at another site, the others take over without a person.
func (c *chaos) loseSite() {
	w := c.w
	w.after(time.Duration(w.draw.site.Int64N(int64(w.draw.faults))), func() {
		if c.over != 0 {
			return
		}
		c.calm = true
		c.mend()
		c.awaits(time.Minute, func() bool { return w.unwell() == "" && w.ableElsewhere() }, func(so bool) {
			if !so { // nodes wait for a person
				c.calm = false
				return
			}
			// Another site is relied on again after a pause that has grown with every fault.
			// Clients are quiet meanwhile, or slow replicas would fall far behind.
			w.stage.quiet = true
			c.awaits(settles, w.settled, func(bool) {
				w.stage.quiet = false
				w.after(2*time.Second+time.Duration(w.draw.site.Int64N(int64(3*time.Second))), c.siteGone)
			})
		})
	})
}

func (c *chaos) siteGone() {
	w := c.w
	p := w.store.record.value.Primary
	lost, promised := w.siteOf(p), w.settings.RequiresRemoteAck() && !w.draw.spare && w.unwell() == "" && w.ableElsewhere()
	// One that has just come back acknowledges until it has what it lost, and is missing then.
	for _, h := range lost {
		promised = promised && (h == w.node(p) || w.now-h.sick > w.recovery())
	}
	c.count(SiteCrash)
	w.trace("***", "%s: that of %s; the others are to take over: %t", SiteCrash, p, promised)
	for _, h := range lost {
		h.sicken()
		h.crash()
	}
	back := func() {
		for _, h := range lost {
			h.start()
		}
		c.calm = false
	}

	elsewhere := func() bool {
		n := w.node(w.store.record.value.Primary)
		return n != nil && !slices.Contains(lost, n)
	}
	c.awaits(5*time.Second+5*w.settings.Lease, elsewhere, func(so bool) {
		if !so && promised {
			w.violate("the site of %s is lost, and nobody takes over: %s", p, w.waits())
			return
		}
		c.awaits(30*time.Second, func() bool { return elsewhere() && takes(w.node(w.store.record.value.Primary)) },
			func(so bool) {
				if !so && promised {
					w.violate("the site of %s is lost, and nobody takes writes: %s", p, w.waits())
					return
				}
				w.after(time.Duration(w.draw.site.Int64N(int64(10*time.Second))), back)
			})
	})
}

// awaits looks again and again whether it is so, and tells then, or once time is up.
func (c *chaos) awaits(within time.Duration, so func() bool, then func(bool)) {
	end := c.w.now + int64(within)
	var look func()
	look = func() {
		if is := so(); is || c.w.now >= end {
			then(is)
			return
		}
		c.w.after(50*time.Millisecond, look)
	}
	look()
}

// settled reports that replicas have applied everything and, where commits are to be at
// another site, only those of others acknowledge.
func (w *world) settled() bool {
	r := w.store.record.value
	near := w.siteOf(r.Primary)
	if slices.ContainsFunc(w.nodes, func(h *host) bool { return h.data && len(h.srv.replica.relay) > 0 }) {
		return false
	}
	return !w.settings.RequiresRemoteAck() || r.Phase == cluster.PhaseSteady && len(r.CurrentAckQuorum().Members) > 0 &&
		!slices.ContainsFunc(r.CurrentAckQuorum().Members, func(m cluster.NodeName) bool {
			return slices.Contains(near, w.node(m)) || !w.node(m).srv.replica.acks
		})
}

// ableElsewhere reports that another site has a server that waits for no person.
func (w *world) ableElsewhere() bool {
	near := w.siteOf(w.store.record.value.Primary)
	return slices.ContainsFunc(w.nodes, func(h *host) bool {
		return h.data && !slices.Contains(near, h) && w.store.facts[h.name].value.HoldReason == ""
	})
}
