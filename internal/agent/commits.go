package agent

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/vitals"
)

// commitProgress distinguishes a long commit from a hung binary log while the write probe does
// not complete. The zero value has seen nothing.
type commitProgress struct {
	logs         vitals.BinaryLogs // after the previous probe
	blockedSince cluster.Instant
}

// observe takes in a write probe. hung says that the server does not answer the agent's status query.
// It returns the probe as it is to be judged: one that queues behind a growing log has not failed.
func (p *commitProgress) observe(w detect.Write, hung bool, readLogs func() vitals.BinaryLogs) detect.Write {
	ackWaitWhileHung := w.How == detect.WriteWaits && hung
	if w.How != detect.WriteSilent && !ackWaitWhileHung {
		*p = commitProgress{}
		return w
	}
	before := p.logs
	p.logs = readLogs()
	written := p.logs.WrittenSince(before)
	switch {
	case !ackWaitWhileHung || written || p.logs.ReadSince(before):
		p.blockedSince = 0
	case p.blockedSince == 0:
		p.blockedSince = w.Ended
	}
	if written {
		w.How = detect.WriteWaits
	}
	return w
}

// blocked describes commits that have made no progress for the limit in a hung server; empty if
// they have not. The agent cannot release such commits, since it cannot read the server's position.
func (p *commitProgress) blocked(now cluster.Instant, limit time.Duration) string {
	if p.blockedSince == 0 || now.Sub(p.blockedSince) < limit {
		return ""
	}
	return fmt.Sprintf("commits wait, and the binary log has been neither written nor read for %s", limit)
}
