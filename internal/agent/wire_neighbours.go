package agent

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/agent/netcheck"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// What the agents ask each other about the virtual addresses.
const (
	lookPath  = "look"  // the primary: what do you see of them?
	strayPath = "stray" // another host: I had one of them, and gave it up
)

// virtual are the addresses that lead clients to the primary.
func (a *Agent) virtual() []netip.Addr {
	var ips []netip.Addr
	for _, v := range a.Config.Addresses {
		ips = append(ips, v.Address)
	}
	return ips
}

// openOutside opens what this host looks at the addresses with that are elsewhere. A
// witness looks, too; a host that may not is none the worse for it.
func (h *hostParts) openOutside(a *Agent) {
	if len(a.Config.Addresses) == 0 {
		return
	}
	asker, err := vip.NewAsker(vip.Config{Cluster: a.Config.Cluster}, a.Log)
	if err != nil {
		a.Log.Warn("this host cannot look at the virtual addresses of others", "err", err)
		return
	}
	h.outside = asker
}

// answerLooks registers what others may ask about the addresses.
func (h *hostParts) answerLooks(a *Agent, link *peer.Link) {
	look := func(ctx context.Context, from cluster.NodeName, q netcheck.Question) (netcheck.Seen, error) {
		if h.outside == nil {
			err := errors.New("it cannot look: it has no addresses configured, or may open no raw sockets")
			return netcheck.Seen{}, err
		}
		asker, _ := a.Config.NodeNamed(from)
		return netcheck.Look(ctx, h.outside, q, a.virtual(), asker.Address, a.serverOf(from)), nil
	}

	link.Handle(lookPath, peer.JSON(look))
	link.Handle(strayPath, peer.JSON(func(ctx context.Context, from cluster.NodeName, _ struct{}) (struct{}, error) {
		if h.set == nil {
			return struct{}{}, nil
		}
		a.Log.Warn("another node had a virtual address and gave it up: announced again", "node", from)
		return struct{}{}, h.set.Reannounce()
	}))
}

// serverOf is how another node's server is logged in to; nil: it has none.
func (a *Agent) serverOf(n cluster.NodeName) *probe.Target {
	now := a.inForce()
	at, known := sourcesOf(now.config)[n]
	if !known {
		return nil
	}
	t := a.targetOf(now.config, n, at.Port(), now.passwords.Probe.Reveal())
	t.TLS.Addresses = a.serverAddresses() // a VIP may lead to any of them
	return &t
}

// asNeighbour is this node for package neighbours.
func (a *Agent) asNeighbour(l *loop) netcheck.Node {
	return netcheck.Node{Self: a.Config.Node, Situation: l.situation.get, Held: l.keeper.held}
}

// hasMACs takes in link-layer addresses of this host, by which the others know it.
func (l *loop) hasMACs(macs []string, err error) {
	if err != nil {
		l.log.Warn("read the link-layer addresses", "err", err)
	}
	for _, mac := range macs {
		if !slices.Contains(l.MACs, mac) {
			l.MACs = append(l.MACs, mac)
		}
	}
}

// joinOutside ties to the loop what has others look at the addresses.
func (h *hostParts) joinOutside(a *Agent, l *loop) {
	if h.outside != nil && len(l.MACs) == 0 {
		l.hasMACs(h.outside.MACs(a.virtual()))
	}
	if h.set == nil || a.link == nil || h.observes {
		return
	}

	o := netcheck.Options{Node: a.asNeighbour(l), IPs: a.virtual(), Own: a.Config.Self().Address,
		Homes: h.set.Homes, Announce: h.set.Announce, Timeline: a.recorder, Log: a.Log,
		Ask: func(ctx context.Context, of cluster.NodeName, q netcheck.Question) (answer netcheck.Seen, err error) {
			err = a.link.Call(ctx, of, lookPath, q, &answer)
			return answer, err
		},
		Hear: func(ips []netip.Addr, tokens []string) (netcheck.Ear, error) { return h.set.Hear(ips, tokens) },
		Say: func(all map[cluster.Reason]string) {
			a.post(func(l *loop) {
				l.blame(cluster.AddressUnverified, "others", all[cluster.AddressUnverified])
				l.blame(cluster.AddressDuplicate, "others", all[cluster.AddressDuplicate])
				l.blame(cluster.AddressForeign, "others", all[cluster.AddressForeign])
			})
		}}
	for _, n := range a.Config.Nodes {
		if n.Name != a.Config.Node {
			o.Others = append(o.Others, n.Name)
		}
	}
	l.observers = netcheck.New(o)
}

// spawnOutside starts what looks at the addresses beside the loop.
func (h *hostParts) spawnOutside(ctx context.Context, a *Agent) {
	if h.outside == nil || h.observes {
		return
	}
	s := &netcheck.Strays{Node: a.asNeighbour(a.loop), Host: h.outside, IPs: a.virtual(),
		Fenced: h.set != nil, Log: a.Log,
		Removed: func(ctx context.Context, primary cluster.NodeName) {
			if a.link == nil {
				return // it announces them every few seconds
			}
			call, cancel := context.WithTimeout(ctx, netcheck.Wait)
			defer cancel()
			if err := a.link.Call(call, primary, strayPath, struct{}{}, &struct{}{}); err != nil {
				a.Log.DebugContext(ctx, "have the addresses announced again", "by", primary, "err", err)
			}
		},
		Say: func(detail string) { a.post(func(l *loop) { l.Conditions.Set(cluster.AddressOnWrongHost, detail) }) }}

	a.spawn(func() { s.Run(ctx) })
	if o := a.loop.observers; o != nil {
		a.spawn(func() { o.Run(ctx) })
	}
}

// watchAddresses answers others who claim this host's addresses, or take them away.
func (h *hostParts) watchAddresses(ctx context.Context, a *Agent) {
	c := &netcheck.Claims{Node: a.asNeighbour(a.loop), Addresses: h.set,
		Reset: h.executor.Sockets.DestroyClients, Log: a.Log,
		Lost: func(ctx context.Context, address string, due bool) { h.lostAddress(ctx, a, address, due) },
		Say: func(why cluster.Reason, detail string) {
			a.post(func(l *loop) { l.blame(why, "claim", detail) })
		}}
	c.Run(ctx)
}

// lostAddress puts right at once, and tells, that somebody removed an address from the
// primary. The kernel takes one away, too, from a host whose lease has run out.
func (h *hostParts) lostAddress(ctx context.Context, a *Agent, address string, due bool) {
	addresses := h.executor.ObserveVIPs(ctx)
	a.post(func(l *loop) {
		l.UpdateAddresses(addresses.Bound, addresses.Muted)
		if due {
			detail := address + " was removed from this host, and not by Baton: it is bound again"
			l.timeline.Note(timeline.StepLostAddress, timeline.Failed, detail)
			l.passing(a, cluster.AddressLost, detail)
		}
	})
}

// passing shows for a while what is put right already.
func (l *loop) passing(a *Agent, reason cluster.Reason, detail string) {
	l.Conditions.Set(reason, detail)
	l.passed++
	seq := l.passed
	time.AfterFunc(netcheck.Shown, func() {
		a.post(func(l *loop) {
			if l.passed == seq {
				l.Conditions.Set(reason, "")
			}
		})
	})
}

// blame sets what one of several that look at the same thing says of it, or clears it.
func (l *loop) blame(reason cluster.Reason, by, detail string) {
	if l.blamed == nil {
		l.blamed = map[cluster.Reason]map[string]string{}
	}
	said := l.blamed[reason]
	if said == nil {
		said = map[string]string{}
		l.blamed[reason] = said
	}
	said[by] = detail
	if detail == "" {
		delete(said, by)
	}
	var all []string
	for _, who := range slices.Sorted(maps.Keys(said)) {
		all = append(all, said[who])
	}
	l.Conditions.Set(reason, strings.Join(all, "; "))
}
