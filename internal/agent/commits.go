package agent

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
)

// commitProgress detects commits that wait for an acknowledgement in a hung server. The zero value
// has seen nothing.
type commitProgress struct {
	blockedSince cluster.Instant
}

// observe takes in a write probe. hung says that the server neither answers the agent's status
// query nor makes progress.
func (p *commitProgress) observe(w detect.WriteAttempt, hung bool) {
	switch {
	case w.Outcome != detect.WriteAwaitsAck || !hung:
		p.blockedSince = 0
	case p.blockedSince == 0:
		p.blockedSince = w.EndedAt
	}
}

// blocked describes commits that have made no progress for the limit in a hung server; empty if
// they have not. The agent cannot release such commits, since it cannot read the server's position.
func (p *commitProgress) blocked(now cluster.Instant, limit time.Duration) string {
	if p.blockedSince == 0 || now.Sub(p.blockedSince) < limit {
		return ""
	}
	return fmt.Sprintf("commits wait, and the binary log has been neither written nor read for %s", limit)
}
