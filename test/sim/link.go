package sim

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// speaks reports whether the agents of two hosts can speak directly.
func (w *world) speaks(a, b *host) bool {
	return a.agent != nil && b.agent != nil && a.shut == 0 && b.shut == 0 && !a.old && !b.old && w.draw.linked
}

// tell carries a message from one agent to another one directly. It may come late, also when its sender
// is dead and others have been sent after it, or never.
func (a *agent) tell(o *host, take func(*agent)) {
	w := a.w
	if o == a.h {
		take(a)
		return
	}
	if !w.speaks(a.h, o) {
		return
	}
	late, lost := w.disturbed(a.h, o)
	late += w.net.delay(a.h.i, o.i)
	switch {
	case lost:
		return
	case w.chance(0.002):
		late += w.between(0, 3*w.settings.Lease)
	case !w.net.open(a.h.i, o.i):
		return
	}
	w.after(late, func() {
		if o.up && o.agent != nil && o.shut == 0 && !o.old {
			o.agent.deliver(func() { take(o.agent) })
		}
	})
}

// ask asks the voters for the lease, if they keep it.
func (a *agent) ask() {
	w, sent := a.w, a.h.clock()
	blind := time.Duration(0)
	if silent, _ := a.hearing.State(sent); silent {
		blind = a.hearing.SinceLastResponse(sent)
	}
	q, whom := a.keeper.NextVoteRequest(sent, blind)
	q.Released = a.n.Cache.Record.Released
	for _, name := range whom {
		if voter := w.node(name); !w.stage.askLost(a.h, voter) {
			a.tell(voter, func(o *agent) { o.asked(a, q, sent) })
		}
	}
}

// asked answers a primary: without disk, store or loop.
func (a *agent) asked(by *agent, q lease.VoteRequest, sent cluster.Instant) {
	w, now := a.w, a.h.clock()
	silent, _ := a.hearing.State(now)
	var answer lease.VoteResponse
	a.vote, answer = a.vote.HandleRequest(q, now, !silent, a.n.Settings)
	if answer.Granted && w.chaos.over == 0 && !w.store.serves() && w.chance(0.02) {
		w.after(w.between(0, w.settings.Lease/2), func() { w.chaos.backElsewhere(by.h, a.h) })
	}
	a.tell(by.h, func(p *agent) {
		if p != by {
			return // it asked in another life
		}
		kept := p.keeper.RecordVote(a.h.name, q, sent, p.h.clock(), answer)
		if answer.Granted {
			p.h.noteGrant(a.h, q, sent)
		}
		if kept.ExtendGate {
			w.result.Voted++
			if !w.store.serves() {
				w.result.Promised++
			}
			p.h.extend(p.keeper.GateDeadline())
		}
		if kept.Changed {
			p.look()
		}
	})
}

// inquire asks the other voters whether a lease has run out for them, too.
func (a *agent) inquire(q node.ExpiryQuery) {
	for _, o := range a.w.nodes {
		if o == a.h {
			continue
		}
		a.tell(o, func(v *agent) {
			if key := v.n.Cache.Lease; key.Rev != q.Token || v.h.clock() < v.vote.ExpiryOf(key, v.n.Settings) {
				return
			}
			v.tell(a.h, func(by *agent) {
				by.n.RecordLeaseExpiry(v.h.name, q.Token, by.h.clock())
				by.look()
			})
		})
	}
}

// beat has the others answer, so that it is known whom this agent reaches.
func (a *agent) beat() {
	told := a.told.SentAt(a.h.clock())
	for _, o := range a.w.nodes {
		if o != a.h {
			a.tell(o, func(v *agent) {
				v.n.ReceiveHeartbeat(a.h.name, told, v.h.clock())
				v.tell(a.h, func(by *agent) { by.n.RecordPeerResponse(v.h.name, by.h.clock()) })
			})
		}
	}
}

// backElsewhere has the store come back to all but a primary that serves without it, at the moment at which the
// agent of one that granted it the lease restarts.
func (c *chaos) backElsewhere(p, voter *host) {
	w, l := c.w, c.w.settings.Lease
	w.trace("***", "the store is back for all but %s, and the agent of %s restarts", p.name, voter.name)
	c.storeDown = w.now
	w.store.unreached[p.i]++
	p.sicken()
	c.lasts(l, 4*l, func() { w.store.unreached[p.i]--; p.sicken() })
	voter.sicken()
	voter.killAgent()
	c.lasts(time.Millisecond, l/4, voter.startAgent)
}

// noteGrant notes for the invariants until when o has granted the lease to this host, which counts from when it
// asked.
func (h *host) noteGrant(o *host, q lease.VoteRequest, sent cluster.Instant) {
	if h.grants == nil {
		h.grants = map[cluster.NodeName]cluster.Instant{}
	}
	h.grants[o.name] = max(h.grants[o.name], sent.Add(q.Length))
}

// grantedBy is the last moment until which more than half of the voters have granted this host the
// lease. It is not left to package lease, whose mistake would then be the check's as well.
func (h *host) grantedBy(voters []cluster.NodeName) (until cluster.Instant) {
	for _, v := range voters {
		asLong := 0
		for _, o := range voters {
			if h.grants[o] >= h.grants[v] {
				asLong++
			}
		}
		if 2*asLong > len(voters) {
			until = max(until, h.grants[v])
		}
	}
	return until
}

// checkPromised holds a primary that serves without the store to what its clients
// see: nothing else is wrong, so they are answered.
func (w *world) checkPromised() {
	p := w.node(w.store.record.value.Primary)
	if p == nil || p.agent == nil || w.chaos.over > 0 || w.isLoaded() || w.store.record.value.Phase != cluster.PhaseSteady ||
		len(w.store.record.value.Voters) == 0 || time.Duration(w.now-w.chaos.served) < 4*time.Second {
		return
	}
	if p.clock().Sub(p.agent.n.Cache.PhaseStartedAt) < 4*time.Second {
		return // a switch has just ended, which took a part of that time
	}
	for _, h := range w.nodes {
		if h.data && (h.agent == nil || h.frozen > w.now || !h.srv.answers() || !w.calm(h)) {
			return
		}
		if h.data && h != p && !h.srv.replica.started && w.store.record.value.ReliesOn(h.name) {
			return // it stopped, as something is wrong with its data, just before the store was gone
		}
	}

	if p.mode() == reconcile.GateOpenLeased {
		w.violate("%s serves without the store, all servers and links are well, and no client was answered since %.3f s; %s",
			p.name, time.Duration(w.chaos.served).Seconds(), w.waits())
	}
}

// calm reports that a host and its links have long been in order.
func (w *world) calm(h *host) bool {
	for i := range w.net.cut {
		if w.net.cut[h.i][i]+w.net.cut[i][h.i]+w.net.slow[h.i][i]+w.net.slow[i][h.i] > 0 {
			return false
		}
	}
	return w.now-h.sick > int64(4*w.settings.GracePeriod()+w.settings.HangTimeout+w.settings.AckLeaveTimeout+5*time.Second)
}
