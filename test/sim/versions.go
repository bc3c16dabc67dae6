package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// What differs between the agents of one cluster for a while: a firewall, their version, their settings.
const (
	PeerShut   Fault = "agents-apart" // the port on which the agents speak with each other is shut on some hosts
	OlderAgent Fault = "older-agent"  // one is of a version that does not know that others than the store keep the lease
	OtherNodes Fault = "other-nodes"  // one agent after the other gets another list of nodes
)

// spare is a witness that is no node of the cluster all the time.
const spare = cluster.NodeName("w9")

// set are the settings that a host's agent starts with, and what they are called.
func (h *host) set() (cluster.Settings, string) {
	s := h.settings()
	if h.w.draw.spare && !h.spared {
		s.Nodes = append(slices.Clone(s.Nodes), cluster.Node{Name: spare, Role: cluster.WitnessRole})
	}
	return s, h.called
}

// strikeVersions has one of these faults begin.
func (c *chaos) strikeVersions(f Fault, h *host) {
	w, l := c.w, c.w.settings.GracePeriod()
	restart := func(h *host) {
		h.sicken()
		h.killAgent()
		c.lasts(time.Millisecond, l/4, h.startAgent)
	}
	switch f {
	case PeerShut:
		for _, o := range w.nodes {
			if o == h || w.chance(0.3) {
				o.shut++
				o.sicken()
				c.lasts(l/4, 10*l, func() { o.shut--; o.sicken() })
			}
		}

	case OlderAgent:
		if h.old {
			return
		}
		h.old = true
		restart(h)
		c.lasts(l, 20*l, func() { h.old = false; restart(h) })
	case OtherNodes:
		if !w.draw.spare {
			return
		}
		without := !h.spared
		w.changes++
		change, called := w.changes, string(rune('a'+w.changes%26))
		at := time.Duration(0)
		for _, i := range w.rng.Perm(len(w.nodes)) {
			o := w.nodes[i]
			once := func() {
				if change == w.changes { // nobody has changed them once more
					o.spared, o.called = without, called
					restart(o)
				}
			}
			at += w.between(time.Millisecond, 3*l)
			c.lasts(at, at, once)
		}
	}
}
