package sim

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// followAs is follow with MariaDB's ways for a lagging replica: it resumes receiving from an
// unchanged source, or discards a backlog that the new source has.
func (s *server) followAs(source *host, as db.Source) error {
	if r := &s.replica; as.Lagging && len(r.relay) > 0 {
		s.stopReceiver()
		switch {
		case as.KnownGTIDs.IsZero() && r.source == source && r.problem == "":
			r.semi, r.started = as.SemiSync, true
			s.connect()
			return nil
		case as.KnownGTIDs.Contains(s.received().Subtract(s.set())):
			s.trace("discards %d transactions of its relay log", len(r.relay))
			r.relay = nil
		}
	}
	return s.follow(source, as.SemiSync)
}

// fetchRelayLog applies the end of a lagging replica's relay log, if it continues this server's log.
// As in production, a failure only ends the attempt.
func (a *agent) fetchRelayLog(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	w, from := a.w, a.w.node(s.Node)
	hostTime{a}.Sleep(ctx, w.between(time.Millisecond, 20*time.Millisecond))
	err := control{a: a, life: a.h.srv.life}.do(ctx, func(srv *server) error {
		answers := from.srv.answers() && from.agent != nil && from.frozen <= w.now && w.net.both(a.h.i, from.i)
		if !answers || len(srv.log) == 0 || len(srv.replica.relay) > 0 {
			return nil
		}
		relay := from.srv.replica.relay
		for i := find(relay, srv.log[len(srv.log)-1]) + 1; i > 0 && i < len(relay); i++ {
			if relay[i].server == srv.id || !a.n.Cache.Record.Required.Contains(relay[i].gtid()) {
				break
			}
			srv.append(relay[i])
		}
		return nil
	})
	if err == nil {
		_, err = a.observed(ctx)
	}
	return node.StepResult{Done: err == nil}, err
}

// discardedBacklog: only a lagging replica acknowledges, and the other one is elected. That one dies as
// soon as the laggard replicates from it. The next election rests on the laggard's promise alone.
func discardedBacklog(t *telling) {
	w, p := t.w, t.p
	next, sole := t.others[0], t.others[1]
	var reconnect func()
	t.do("a replica is cut off", func() { w.store.leader = sole.i; reconnect = t.apart(p.i, next.i) })
	t.until(10*time.Second, "it leaves the ack set", func() bool { return t.members() == string(sole.name) })
	t.do("the other one lags", func() { sole.srv.lagging = true; t.later(func() { sole.srv.lagging = false }) })
	t.pass(time.Second)
	t.do("the first one is back, and is preferred", func() { w.settings.Nodes[next.i].Preference = 1; reconnect() })
	t.perhaps(5*time.Second, func() bool { return next.srv.received().Contains(p.srv.set()) && t.members() == string(sole.name) })
	t.do("the primary dies before it has joined, and the laggard promises last", func() {
		t.power(p)
		sole.sicken()
		sole.srv.hung = true
		w.after(2*time.Second, sole.srv.goOn)
	})
	t.perhaps(time.Minute, func() bool { return sole.srv.replica.source == next })
	t.do("the new primary's server dies", func() { next.sicken(); next.srv.crash("by a signal") })
	t.pass(20 * time.Second)
	t.point()
}
