package sim

import (
	"context"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// candidateReader reads another host's server over the simulated network.
type candidateReader struct {
	a  *agent
	of *host
}

func (a *agent) openCandidate(n cluster.NodeName) executor.Replica {
	return candidateReader{a, a.w.node(n)}
}

func (c candidateReader) Executed(ctx context.Context) (gtid.Set, error) {
	w, from := c.a.w, c.a.h
	hostTime{c.a}.Sleep(ctx, w.net.delay(from.i, c.of.i)+w.net.delay(c.of.i, from.i))
	if ctx.Err() != nil {
		return gtid.Set{}, ctx.Err()
	}
	if !c.of.up || !w.net.both(from.i, c.of.i) || w.refused(from, c.of) || !c.of.srv.answers() {
		return gtid.Set{}, errServerDown
	}
	return c.of.srv.set(), nil
}

func (candidateReader) Close() {}
