package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// candidatePositionReader reads the GTID position of a switchover's candidate. It logs in with the
// account that Baton uses for health probes.
type candidatePositionReader struct{ *probe.GTIDPositionReader }

func (env *environment) newCandidatePositionReader(n cluster.NodeName) executor.ReplicaPositionReader {
	now := env.activeConfig()
	server := now.Config.ServerConfigOf(n)
	target := env.probeTarget(now.Config, n, uint16(server.Port), now.Passwords.Probe.Reveal())
	return env.platform.NewPositionReader(target, server.Flavor)
}

// Executed returns the GTIDs that the candidate has applied. It implements
// executor.ReplicaPositionReader.
func (c candidatePositionReader) Executed(ctx context.Context) (gtid.Set, error) {
	position, r := c.Read(ctx)
	switch {
	case r.Class == probe.ClassOK:
		return position, nil
	case r.Responded():
		return position, fmt.Errorf("%w: %s", executor.ErrPositionDenied, r.Detail)
	}
	return position, errors.New(r.Detail)
}
