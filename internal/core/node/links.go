package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// links is what this node knows of the direct link between the agents.
type links struct {
	heard map[cluster.NodeName]cluster.Instant // when each answered last
	all   bool                                 // all others have lately
	beats uint64                               // told by this node
	told  map[cluster.NodeName]Beat            // the newest of each other node

	ownBeatAt cluster.Instant // when this node last took in its own beat

	linkedAt, apartAt, unvotedAt cluster.Instant    // see decide.World
	by                           []cluster.NodeName // the voters, at the last look

	over     map[cluster.NodeName]overAt // who has said that a lease has run out there
	inquired cluster.Instant             // when the others were asked for that last
}

// Answered notes that another node's agent has answered this one directly.
func (n *Node) Answered(by cluster.NodeName, now cluster.Instant) {
	if n.links.heard == nil {
		n.links.heard = map[cluster.NodeName]cluster.Instant{}
	}
	n.links.heard[by] = now
}

// lostAfter is for how long a node need not have answered to count as reached. All are asked at every beat.
func lostAfter(s cluster.Settings) time.Duration {
	return 2*s.HeartbeatInterval + s.HeartbeatInterval/4
}

// reached are the nodes that have answered lately.
func (n *Node) reached(now cluster.Instant) (all []cluster.NodeName) {
	for by, at := range n.links.heard {
		if now.Sub(at) <= lostAfter(n.Settings) {
			all = append(all, by)
		}
	}
	slices.Sort(all)
	return all
}

// look notes since when the nodes reach each other, or one of them too few, and since when
// only the store answers.
func (l *links) look(w *decide.World, now cluster.Instant) {
	if !slices.Equal(l.by, w.Record.Voters) {
		l.by, l.linkedAt, l.apartAt = w.Record.Voters, 0, 0 // it has just been decided on that
	}
	since := func(so bool, at cluster.Instant) cluster.Instant {
		switch {
		case !so:
			return 0
		case at == 0:
			return now
		}
		return at
	}
	l.linkedAt, l.apartAt = since(w.IsFullyLinked(now), l.linkedAt), since(len(w.IsolatedNodes(now)) > 0, l.apartAt)
	l.unvotedAt = since(w.VoterTimeoutAt() != 0 && w.StoreRespondedAt >= w.VoterTimeoutAt(), l.unvotedAt)
	w.LinkedSince, w.IsolatedSince, w.VotersMissingSince = l.linkedAt, l.apartAt, l.unvotedAt
}

// sayLinks notes, on a primary that serves, what people should know of who keeps its lease.
func (n *Node) sayLinks(w decide.World, now cluster.Instant) {
	alone, apart := "", ""
	if w.LeaseHeldUntil > now && len(w.Record.Voters) > 0 && w.StoreUnavailable {
		alone = fmt.Sprintf("the store has not answered for %s", now.Sub(w.StoreRespondedAt).Round(time.Second))
	}
	if w.LeaseHeldUntil > now && len(w.Record.Voters) == 0 && n.HasLink && now.Sub(n.Board.PhaseAt) > 10*n.Settings.HeartbeatInterval {
		for _, m := range w.Settings.NodeNames() {
			if missing := w.UnlinkedPeers(m); len(missing) > 0 {
				apart = fmt.Sprintf("%s is not answered by %v", m, missing)
				break
			}
		}
	}
	n.Conditions.Put(cluster.ServingWithoutStore, alone)
	n.Conditions.Put(cluster.NodesNotLinked, apart)
}
