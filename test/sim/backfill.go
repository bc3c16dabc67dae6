package sim

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// backFill brings over what the log of a dead primary holds, transaction by
// transaction, for as long as that is there to be read and time is left. As in
// production it never fails, and each part of it may be the last.
func (a *agent) backFill(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	w, own, asleep := a.w, a.h.srv, hostTime{a}.Sleep
	from, until := w.node(s.Node), w.now+int64(w.settings.BackFill)
	on := control{a: a, life: own.life}
	life := from.srv.life

	asleep(ctx, w.between(time.Millisecond, 20*time.Millisecond))
	for more := s.SkipReason == ""; more && ctx.Err() == nil; {
		if from.srv.dies() {
			asleep(ctx, 5*time.Millisecond)
			continue
		}
		dead := !from.srv.up && from.srv.life == life // its log is at rest
		answers := dead && from.up && from.agent != nil && from.frozen <= w.now && w.net.both(a.h.i, from.i)
		if !answers || w.now >= until {
			break
		}

		if err := on.do(ctx, func(srv *server) error { more = srv.fillFrom(from.srv); return nil }); err != nil {
			return node.StepResult{}, err
		}
		if more {
			a.execute.ReportProgress("back-fill " + own.position())
			asleep(ctx, w.between(100*time.Microsecond, w.draw.apply))
		}
	}
	if ctx.Err() != nil {
		return node.StepResult{}, ctx.Err()
	}
	_, err := a.observed(ctx)
	return node.StepResult{Done: err == nil}, err
}

// fillFrom applies the next transaction of a dead server's log, if that continues
// what this server has. It reports whether there may be more.
func (s *server) fillFrom(dead *server) bool {
	i := 0
	if n := len(s.log); n > 0 {
		i = find(dead.log, s.log[n-1]) + 1
		if i == 0 {
			return false // diverged
		}
	}

	switch {
	case len(s.replica.relay) > 0:
		return false
	case i < len(dead.log):
		s.append(dead.log[i])
		s.w.result.Filled++
		return true
	}

	// Now it is said that nothing of that server is lost.
	for _, t := range dead.log {
		if t.write != nil && t.write.acked && !has(s.log, t) {
			s.w.violate("%s is said to have everything of %s, and lacks write %d (0-%d-%d), which was acknowledged", s.h.name,
				dead.h.name, t.write.n, t.server, t.seq)
			break
		}
	}
	return false
}
