package errant

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
)

// Term is what is remembered of a term, to say later what clients were told.
type Term struct {
	Epoch cluster.Epoch `json:"epoch"`
	// Waited says that commits waited for an acknowledgement whenever anybody was
	// there to give one.
	Waited bool `json:"waited,omitempty"`
	// ForeignAcks means that the newest commits may have been acknowledged only by a replica
	// outside the cluster, which no election asks.
	ForeignAcks bool `json:"foreign_acks,omitempty"`
	// Life is the life of the server that it served in last.
	Life string `json:"life,omitempty"`
	// Unkept says that the server was started again before its agent could copy
	// the end of its log.
	Unkept bool `json:"unkept,omitempty"`
	// Ended is what the server had when it was first seen read-only afterwards.
	Ended gtid.Set `json:"ended,omitzero"`
}

// Equal reports whether both say the same.
func (t Term) Equal(o Term) bool {
	return t.Epoch == o.Epoch && t.Waited == o.Waited && t.ForeignAcks == o.ForeignAcks &&
		t.Life == o.Life && t.Unkept == o.Unkept && t.Ended.Equal(o.Ended)
}

// next notes that a node is primary, whether its commits wait, and what its server has
// when that is over. Has tells whether somebody looked after what the log of a life of
// the server held.
func (t Term) next(n *node.Node, has func(life string) bool) Term {
	r, srv := n.Cache.Record, n.Server
	if n.Mode != cluster.ModeActive || n.Cache.RecordRev == 0 {
		return t
	}

	unkept := func(life string) bool { return life != "" && srv.Incarnation != life && !has(life) }
	_, unsure := n.Conditions[cluster.SemiSyncOff]
	now := t
	switch {
	case r.Primary == n.Self:
		if now.Epoch != r.Epoch {
			now = Term{Epoch: r.Epoch, Unkept: t.continues() && t.Unkept, ForeignAcks: t.continues() && t.ForeignAcks,
				Waited: n.Settings.Durability == cluster.Lossless && (t.Waited || !t.continues())}
		}
		if srv.State == cluster.ServerUp && !srv.ReadOnly {
			now.Unkept = now.Unkept || t.continues() && unkept(t.Life)
			now.Life = srv.Incarnation
		}
		now.Waited = now.Waited && !unsure
		now.ForeignAcks = n.Foreign.Acks.Uncompensated || now.ForeignAcks && !n.Foreign.Verified

	case now.Epoch != 0 && now.Ended.IsZero() && srv.State == cluster.ServerUp && srv.ReadOnly:
		now.Ended = srv.Executed
		now.Unkept = now.Unkept || unkept(now.Life)
	}
	return now
}

// continues reports that the next term of this node follows this one directly,
// as after a planned switch that went back: what it wrote in both is one tail.
func (t Term) continues() bool { return t.Epoch != 0 && t.Ended.IsZero() }

// note is what an audit has to say of a server that came back before its agent
// could keep the end of its log.
func (t Term) note() []string {
	if !t.Unkept {
		return nil
	}
	return []string{"this server was started again, by something else than its agent, before the end of its binary log " +
		"could be copied: if it had crashed, what its recovery dropped is not known"}
}

// seen is how things were when the agent looked last.
type seen struct {
	self     cluster.NodeName
	record   cluster.Record
	server   cluster.ServerFact
	errant   gtid.Set
	term     Term
	lossless bool

	settled bool // the record is steady, and its primary serves
	// others is what each of those holds that this server's log is compared with:
	// the primary, or all replicas while there is none.
	others []gtid.Set
}

func see(n *node.Node, t Term) seen {
	r := n.Cache.Record
	s := seen{self: n.Self, record: r, server: n.Server, errant: n.Divergence.Errant, term: t,
		lossless: n.Settings.Durability == cluster.Lossless,
		settled:  r.Phase == cluster.PhaseSteady && n.Cache.Facts[r.Primary].Value.ServingEpoch == r.Epoch}
	for _, other := range n.Settings.DataNodes() {
		held := n.Cache.Facts[other].Value.Server.Transactions()
		switch {
		case other == n.Self:
		case r.Primary == other:
			s.others = []gtid.Set{held.Union(r.Required)}
		case r.Primary == "" || r.Primary == n.Self:
			s.others = append(s.others, held)
		}
	}
	return s
}

func (s seen) up() bool { return s.server.State == cluster.ServerUp }

// life is that of the server, as it was seen last.
func (s seen) life() string { return s.server.Incarnation }
