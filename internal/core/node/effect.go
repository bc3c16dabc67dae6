package node

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// An effect is what a step has done to the server, and when it had. A reading that began before
// that may not show it.
type effect struct {
	at   cluster.Instant
	step reconcile.Step
}

// KnownEffect reports that it is known what a step of this kind changes: the server need not be read
// for it.
func KnownEffect(k reconcile.Kind) bool { return k == reconcile.Promote || k == reconcile.SetWritable }

// changed takes in that the server has done as a step told it.
func (n *Node) changed(e effect) {
	n.effects = append(n.effects, e)
	e.show(&n.Server)
}

// later adds to a reading what was changed after it had begun.
func (n *Node) later(s *cluster.ServerFact, began cluster.Instant) {
	n.effects = slices.DeleteFunc(n.effects, func(e effect) bool { return e.at <= began })
	for _, e := range n.effects {
		e.show(s)
	}
}

func (e effect) show(s *cluster.ServerFact) {
	if s.State != cluster.ServerUp {
		return
	}
	switch e.step.Kind {
	case reconcile.Promote:
		s.SemiSyncSource.Enabled, s.SemiSyncSource.Active, s.SemiSyncSource.WeakSetting = e.step.On, e.step.On, ""
	case reconcile.SetWritable:
		s.ReadOnly = false
	}
}
