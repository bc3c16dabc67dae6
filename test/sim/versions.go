package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Faults that temporarily make the agents of a cluster differ in firewall rules, version or
// settings.
const (
	PeerPortBlocked Fault = "agents-apart" // the agents' peer port is blocked on some hosts
	OlderAgent      Fault = "older-agent"  // one agent is an old version that supports only leases in the store
	NodeListChange  Fault = "other-nodes"  // the agents receive a new node list one after another
)

// spareWitness is the name of a witness that joins and leaves the cluster during a run.
const spareWitness = cluster.NodeName("w9")

// agentSettings returns the settings that a host's agent starts with, and their version label.
func (h *host) agentSettings() (cluster.Settings, string) {
	s := h.baseSettings()
	if h.w.params.hasSpareWitness && !h.excludesSpare {
		s.Nodes = append(slices.Clone(s.Nodes), cluster.Node{Name: spareWitness, Role: cluster.WitnessRole})
	}
	return s, h.configVersion
}

// injectMismatchFault injects PeerPortBlocked, OlderAgent or NodeListChange.
func (c *faultInjector) injectMismatchFault(f Fault, h *host) {
	w, l := c.w, c.w.settings.GracePeriod()
	restart := func(h *host) {
		h.markFaulted()
		h.killAgent()
		c.scheduleUndo(time.Millisecond, l/4, h.startAgent)
	}
	switch f {
	case PeerPortBlocked:
		for _, o := range w.nodes {
			if o == h || w.withProbability(0.3) {
				o.peerPortBlocks++
				o.markFaulted()
				c.scheduleUndo(l/4, 10*l, func() { o.peerPortBlocks--; o.markFaulted() })
			}
		}

	case OlderAgent:
		if h.hasOldAgent {
			return
		}
		h.hasOldAgent = true
		restart(h)
		c.scheduleUndo(l, 20*l, func() { h.hasOldAgent = false; restart(h) })
	case NodeListChange:
		if !w.params.hasSpareWitness {
			return
		}
		excludeSpare := !h.excludesSpare
		w.settingsChanges++
		change, configVersion := w.settingsChanges, string(rune('a'+w.settingsChanges%26))
		at := time.Duration(0)
		for _, i := range w.rng.Perm(len(w.nodes)) {
			o := w.nodes[i]
			once := func() {
				if change == w.settingsChanges { // no newer settings change has started
					o.excludesSpare, o.configVersion = excludeSpare, configVersion
					restart(o)
				}
			}
			at += w.randomDuration(time.Millisecond, 3*l)
			c.scheduleUndo(at, at, once)
		}
	}
}
