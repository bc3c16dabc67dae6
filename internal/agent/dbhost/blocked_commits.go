package dbhost

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
)

// blockedCommitDetector detects commits that are stuck waiting for a semi-sync acknowledgement
// while the server is hung. The zero value is ready to use.
type blockedCommitDetector struct {
	blockedSince cluster.Instant
}

// observe records the result of a write probe. hung means that the server neither responds to the
// agent's status query nor makes progress.
func (p *blockedCommitDetector) observe(w detect.WriteAttempt, hung bool) {
	switch {
	case w.Outcome != detect.WriteAwaitsAck || !hung:
		p.blockedSince = 0
	case p.blockedSince == 0:
		p.blockedSince = w.EndedAt
	}
}

// describeBlockedCommits describes the problem if commits in a hung server have made no progress
// for at least limit. Otherwise it returns "". The agent cannot unblock those commits, because it
// cannot read the server's GTID position.
func (p *blockedCommitDetector) describeBlockedCommits(now cluster.Instant, limit time.Duration) string {
	if p.blockedSince == 0 || now.Sub(p.blockedSince) < limit {
		return ""
	}
	return fmt.Sprintf("commits wait, and the binary log has been neither written nor read for %s", limit)
}

// areLoginsBlockedByAckWait reports whether commits wait for an acknowledgement that cannot arrive, because
// no replica can log in. The limit first gives the agent time to empty the ack set, if the settings allow that.
func (m *progressMonitor) areLoginsBlockedByAckWait(now cluster.Instant, s cluster.Settings) bool {
	limit := 2 * (s.AckLeaveTimeout + s.HangTimeout)
	return m.awaitsAck.Load() && m.newConnection.hasLasted(limit, now) && !m.lastProgress().ProgressExplainingSlowStatusQuery().IsYoungerThan(now, limit)
}
