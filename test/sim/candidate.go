package sim

import (
	"context"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// candidateReader reads another host's server over the simulated network.
type candidateReader struct {
	a      *agent
	target *host
}

func (a *agent) openCandidate(n cluster.NodeName) executor.ReplicaPositionReader {
	return candidateReader{a, a.w.hostByName(n)}
}

func (c candidateReader) Executed(ctx context.Context) (gtid.Set, error) {
	w, from := c.a.w, c.a.h
	hostTime{c.a}.Sleep(ctx, w.net.delay(from.i, c.target.i)+w.net.delay(c.target.i, from.i))
	if ctx.Err() != nil {
		return gtid.Set{}, ctx.Err()
	}
	if !c.target.up || !w.net.isConnected(from.i, c.target.i) || w.isBlockedByGate(from, c.target) || !c.target.srv.isResponsive() {
		return gtid.Set{}, errServerDown
	}
	return c.target.srv.executedGTIDs(), nil
}

func (candidateReader) Close() {}
