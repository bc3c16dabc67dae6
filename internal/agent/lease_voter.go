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

// leaseVoter casts this node's vote on the primary's lease. It has its own lock and never waits for
// the disk, the store or the main loop. Votes must be fast, because the length of an outage depends
// on how old the lease is when the primary's host fails.
type leaseVoter struct {
	settings         cluster.Settings
	startedAt        cluster.Instant
	isStoreReachable func(now cluster.Instant) bool // whether the store responds to this node
	onHeartbeat      func(from cluster.NodeName, b node.Heartbeat)

	mu          sync.Mutex
	initialized bool
	vote        lease.Voter
	leaseKey    lease.Observation
}

// update saves the current cluster record and lease key from the store. It must be called before
// any decision is based on that record or key.
func (v *leaseVoter) update(r cluster.Record, key lease.Observation) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.leaseKey = key
	if v.initialized {
		v.vote = v.vote.ObserveStore(r, key)
	}
}

// initialize sets up the voter from the first cluster record and lease key that the agent reads
// from the store.
func (v *leaseVoter) initialize(r cluster.Record, key lease.Observation) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.initialized {
		v.initialized, v.leaseKey, v.vote = true, key, lease.NewVoter(v.startedAt, r, key, v.settings)
	}
}

func (v *leaseVoter) currentVote() lease.Voter {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.vote
}

func (v *leaseVoter) handleRequest(request lease.VoteRequest) (response lease.VoteResponse) {
	now := clock.Now()
	storeReachable := v.isStoreReachable(now)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.vote, response = v.vote.HandleRequest(request, now, storeReachable, v.settings)
	return response
}

// isLeaseExpired reports whether a lease has expired from this node's point of view. token is the
// store revision of the lease key, which identifies the lease.
func (v *leaseVoter) isLeaseExpired(token cluster.Revision) bool {
	now := clock.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.leaseKey.Rev == token && now >= v.vote.LeaseExpiresAt(v.leaseKey, v.settings)
}

// peerMessage is a message that agents send to each other directly.
type peerMessage struct {
	Heartbeat   *node.Heartbeat        `json:"beat,omitempty"`
	VoteRequest *lease.VoteRequest     `json:"ask,omitempty"`
	ExpiryQuery *node.LeaseExpiryQuery `json:"inquiry,omitempty"`
}

type peerReply struct {
	VoteResponse *lease.VoteResponse `json:"answer,omitempty"`
	Expired      bool                `json:"over,omitempty"`
}

// handleMessage returns the reply to a message from another agent.
func (v *leaseVoter) handleMessage(from cluster.NodeName, text []byte) []byte {
	var m peerMessage
	var r peerReply
	switch err := json.Unmarshal(text, &m); {
	case err != nil:
		r.VoteResponse = &lease.VoteResponse{Why: "failed to decode the request: " + err.Error()}
	case m.VoteRequest != nil && m.VoteRequest.Holder != from:
		r.VoteResponse = &lease.VoteResponse{Why: "a node may request the lease only for itself"}
	case m.VoteRequest != nil:
		response := v.handleRequest(*m.VoteRequest)
		r.VoteResponse = &response
	case m.ExpiryQuery != nil:
		r.Expired = v.isLeaseExpired(m.ExpiryQuery.Token)
	case m.Heartbeat != nil:
		v.onHeartbeat(from, *m.Heartbeat)
	}
	b, _ := json.Marshal(r) // encoding the reply as JSON cannot fail
	return b
}

// peerConns holds the connections over which this agent sends lease votes, heartbeats and expiry
// queries to the other agents. It is empty if the agents have no direct link.
type peerConns struct {
	localVoter *leaseVoter
	localNode  cluster.NodeName
	conns      map[cluster.NodeName]*peer.MessageClient
	log        *slog.Logger
}

// newPeerConns creates the connections to all other nodes. onConnect is called whenever a
// connection is established.
func (a *Agent) newPeerConns(ctx context.Context, link *peer.Link, onConnect func()) *peerConns {
	s := a.settings
	l := &peerConns{localVoter: a.voter, localNode: a.Config.Node, conns: map[cluster.NodeName]*peer.MessageClient{}, log: a.Log}
	if link == nil {
		return l
	}
	for _, n := range a.Config.Nodes {
		if n.Name != a.Config.Node {
			l.conns[n.Name] = link.NewMessageClient(ctx, peer.MessageClientOptions{To: n.Name, ResponseTimeout: s.Lease / 5, RedialInterval: s.Lease / 32, OnConnect: onConnect})
		}
	}
	return l
}

// requestVote requests the lease from one voter, which may be this node.
func (l *peerConns) requestVote(n cluster.NodeName, q lease.VoteRequest, onResponse func(lease.VoteResponse)) {
	if n == l.localNode {
		onResponse(l.localVoter.handleRequest(q))
		return
	}
	l.send(n, peerMessage{VoteRequest: &q}, func(r peerReply) {
		if r.VoteResponse != nil {
			onResponse(*r.VoteResponse)
		}
	})
}

func (l *peerConns) send(n cluster.NodeName, m peerMessage, onReply func(peerReply)) {
	line := l.conns[n]
	if line == nil {
		return
	}
	text, err := json.Marshal(m)
	if err != nil {
		return // unreachable: encoding this message as JSON cannot fail
	}
	line.Send(text, func(b []byte) {
		var r peerReply
		if err := json.Unmarshal(b, &r); err != nil {
			l.log.Warn("failed to decode another agent's response", "from", n, "err", err)
			return
		}
		onReply(r)
	})
}

// queryLeaseExpiry asks all other nodes whether they also consider the primary's lease expired.
func (a *Agent) queryLeaseExpiry(q node.LeaseExpiryQuery) {
	for n := range a.peerConns.conns {
		a.peerConns.send(n, peerMessage{ExpiryQuery: &q}, func(r peerReply) {
			if r.Expired {
				now := clock.Now()
				a.tryPostEvent(func(l *mainLoop) { l.RecordLeaseExpiryReport(n, q.Token, now) })
			}
		})
	}
}

// sendHeartbeats periodically sends a heartbeat to the other agents. Their responses show which
// nodes are reachable. A new cluster starts only once all nodes have responded, so heartbeats are
// more frequent until then.
func (a *Agent) sendHeartbeats(ctx context.Context) {
	var answered sync.Map
	begun := clock.Now()
	for next := range clock.Wakeups(ctx, nil) {
		missing := len(a.peerConns.conns)
		answered.Range(func(any, any) bool { missing--; return true })
		next.Reset(a.settings.HeartbeatInterval)
		if missing > 0 && clock.Now().Sub(begun) < 30*a.settings.HeartbeatInterval {
			next.Reset(a.settings.HeartbeatInterval / 10)
		}
		heartbeat := a.heartbeat.Load()
		if heartbeat != nil {
			heartbeat = new(heartbeat.WithPositionAge(clock.Now()))
		}
		for n := range a.peerConns.conns {
			sent := clock.Now()
			a.peerConns.send(n, peerMessage{Heartbeat: heartbeat}, func(peerReply) {
				now := clock.Now()
				answered.Store(n, true)
				a.tryPostEvent(func(l *mainLoop) {
					l.RecordPeerResponse(n, now)
					l.RecordRoundTrip(n, now.Sub(sent))
				})
			})
		}
	}
}

// runRenewalsByVoters repeatedly requests lease renewals from the voting nodes. It sends requests
// only while the lease is granted by those nodes and not by the store. It runs until ctx is
// cancelled.
func (k *leaseRenewer) runRenewalsByVoters(ctx context.Context) {
	for next := range clock.Wakeups(ctx, k.requestVotesNow) {
		k.mu.Lock()
		now := clock.Now()
		q, voters := k.holder.NextVoteRequest(now, k.storeDowntime(now))
		wait := k.holder.VoteRequestInterval(now)
		if len(voters) == 0 {
			wait = k.holder.Settings.HeartbeatInterval // requestVotesNow wakes this loop earlier if needed
		}
		k.mu.Unlock()
		next.Reset(max(wait, time.Millisecond))
		q.Released = k.releasedLease.Load()
		for _, n := range voters {
			k.requestVote(n, q, func(a lease.VoteResponse) { k.onVote(ctx, n, q, now, a) })
		}
	}
}

// onVote handles a voter's response to a lease request. sentAt is the time at which the request was
// sent.
func (k *leaseRenewer) onVote(ctx context.Context, voter cluster.NodeName, request lease.VoteRequest, sentAt cluster.Instant, response lease.VoteResponse) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.applyRenewResult(ctx, request.Epoch, k.holder.RecordVote(voter, request, sentAt, clock.Now(), response))
}

// storeDowntime returns how long the store has not responded to this node, or 0 if it responds.
func (a *Agent) storeDowntime(now cluster.Instant) time.Duration {
	if unreachable, _ := a.storeLiveness.state(now); !unreachable {
		return 0
	}
	return a.storeLiveness.sinceLastResponse(now)
}
