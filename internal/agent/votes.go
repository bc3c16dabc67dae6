package agent

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
)

// voter is this node's vote on the lease. It answers with a lock of its own, without disk, store or loop: how
// old the lease is when a host dies is part of every outage.
type voter struct {
	settings cluster.Settings
	started  cluster.Instant
	hears    func(now cluster.Instant) bool // the store answers this node
	beat     func(from cluster.NodeName, b node.Heartbeat)

	mu    sync.Mutex
	begun bool
	vote  lease.Voter
	key   lease.Observation
}

// saw takes in what the store holds, before anything rests on it.
func (v *voter) saw(r cluster.Record, key lease.Observation) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.key = key
	if v.begun {
		v.vote = v.vote.ObserveStore(r, key)
	}
}

// begin is saw for the first that an agent reads.
func (v *voter) begin(r cluster.Record, key lease.Observation) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.begun {
		v.begun, v.key, v.vote = true, key, lease.NewVoter(v.started, r, key, v.settings)
	}
}

func (v *voter) now() lease.Voter {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.vote
}

func (v *voter) asked(q lease.VoteRequest) (answer lease.VoteResponse) {
	now := clock.Now()
	hears := v.hears(now)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.vote, answer = v.vote.HandleRequest(q, now, hears, v.settings)
	return answer
}

// over reports whether the lease of that token has run out as far as this node is concerned.
func (v *voter) over(token cluster.Revision) bool {
	now := clock.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.key.Rev == token && now >= v.vote.ExpiryOf(v.key, v.settings)
}

// message is what the agents say to each other directly.
type message struct {
	Beat    *node.Heartbeat    `json:"beat,omitempty"`
	Ask     *lease.VoteRequest `json:"ask,omitempty"`
	Inquiry *node.ExpiryQuery  `json:"inquiry,omitempty"`
}

type reply struct {
	Answer *lease.VoteResponse `json:"answer,omitempty"`
	Over   bool                `json:"over,omitempty"`
}

// hear answers another agent.
func (v *voter) hear(from cluster.NodeName, text []byte) []byte {
	var m message
	var r reply
	switch err := json.Unmarshal(text, &m); {
	case err != nil:
		r.Answer = &lease.VoteResponse{Why: "what it was asked cannot be read: " + err.Error()}
	case m.Ask != nil && m.Ask.Holder != from:
		r.Answer = &lease.VoteResponse{Why: "a primary asks for itself"}
	case m.Ask != nil:
		answer := v.asked(*m.Ask)
		r.Answer = &answer
	case m.Inquiry != nil:
		r.Over = v.over(m.Inquiry.Token)
	case m.Beat != nil:
		v.beat(from, *m.Beat)
	}
	b, _ := json.Marshal(r) // plain values
	return b
}

// lines are the ways to the other voters; none where there is no link.
type lines struct {
	self *voter
	name cluster.NodeName
	to   map[cluster.NodeName]*peer.Line
	log  *slog.Logger
}

// newLines makes the ways to all other nodes. up is called when there is a new connection.
func (a *Agent) newLines(ctx context.Context, link *peer.Link, up func()) *lines {
	s := a.settings
	l := &lines{self: a.voter, name: a.Config.Node, to: map[cluster.NodeName]*peer.Line{}, log: a.Log}
	if link == nil {
		return l
	}
	for _, n := range a.Config.Nodes {
		if n.Name != a.Config.Node {
			l.to[n.Name] = link.Line(ctx, peer.LineOptions{To: n.Name, Patience: s.Lease / 5, Every: s.Lease / 32, Up: up})
		}
	}
	return l
}

// ask asks one voter, this node included.
func (l *lines) ask(n cluster.NodeName, q lease.VoteRequest, answered func(lease.VoteResponse)) {
	if n == l.name {
		answered(l.self.asked(q))
		return
	}
	l.say(n, message{Ask: &q}, func(r reply) {
		if r.Answer != nil {
			answered(*r.Answer)
		}
	})
}

func (l *lines) say(n cluster.NodeName, m message, answered func(reply)) {
	line := l.to[n]
	if line == nil {
		return
	}
	text, err := json.Marshal(m)
	if err != nil {
		return // plain values
	}
	line.Say(text, func(b []byte) {
		var r reply
		if err := json.Unmarshal(b, &r); err != nil {
			l.log.Warn("what another agent answered cannot be read", "from", n, "err", err)
			return
		}
		answered(r)
	})
}

// inquire asks all other nodes whether a lease has run out for them, too.
func (a *Agent) inquire(q node.ExpiryQuery) {
	for n := range a.lines.to {
		a.lines.say(n, message{Inquiry: &q}, func(r reply) {
			if r.Over {
				now := clock.Now()
				a.offer(func(l *loop) { l.RecordLeaseExpiry(n, q.Token, now) })
			}
		})
	}
}

// beats tells the other agents at every beat that this one lives. By their answers it knows whom it reaches.
// A new cluster begins once all have been heard of, so that it is in a hurry until then.
func (a *Agent) beats(ctx context.Context) {
	var answered sync.Map
	begun := clock.Now()
	for next := range clock.Rounds(ctx, nil) {
		missing := len(a.lines.to)
		answered.Range(func(any, any) bool { missing--; return true })
		next.Reset(a.settings.HeartbeatInterval)
		if missing > 0 && clock.Now().Sub(begun) < 30*a.settings.HeartbeatInterval {
			next.Reset(a.settings.HeartbeatInterval / 10)
		}
		beat := a.beat.Load()
		if beat != nil {
			beat = new(beat.SentAt(clock.Now()))
		}
		for n := range a.lines.to {
			a.lines.say(n, message{Beat: beat}, func(reply) {
				now := clock.Now()
				answered.Store(n, true)
				a.offer(func(l *loop) { l.RecordPeerResponse(n, now) })
			})
		}
	}
}

// asks asks the voters for the lease again and again, as long as they keep it, until ctx ends.
func (k *keeper) asks(ctx context.Context) {
	for next := range clock.Rounds(ctx, k.again) {
		k.mu.Lock()
		now := clock.Now()
		q, whom := k.keeps.NextVoteRequest(now, k.blind(now))
		wait := k.keeps.VoteRequestInterval(now)
		if len(whom) == 0 {
			wait = k.keeps.Settings.HeartbeatInterval // whoever has something to be asked says so
		}
		k.mu.Unlock()
		next.Reset(max(wait, time.Millisecond))
		q.Released = k.over.Load()
		for _, n := range whom {
			k.ask(n, q, func(a lease.VoteResponse) { k.answered(ctx, n, q, now, a) })
		}
	}
}

// answered takes in a voter's answer to what was asked at sent.
func (k *keeper) answered(ctx context.Context, voter cluster.NodeName, q lease.VoteRequest, sent cluster.Instant, a lease.VoteResponse) {
	k.mu.Lock()
	defer k.unlock()
	k.kept(ctx, q.Epoch, k.keeps.RecordVote(voter, q, sent, clock.Now(), a))
}

// blind is for how long the store has not answered this node; 0 if it does.
func (a *Agent) blind(now cluster.Instant) time.Duration {
	if silent, _ := a.hearing.state(now); !silent {
		return 0
	}
	return a.hearing.quiet(now)
}
