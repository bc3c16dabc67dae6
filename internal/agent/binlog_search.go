package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// logReadProgressWindow is how long after the last progress of a binlog dump thread the primary
	// still counts as searching its binary log.
	logReadProgressWindow = time.Second
	// logSearchNetTimeout is the network timeout of a replica's I/O thread while the source
	// searches its binary log for the replica's position.
	logSearchNetTimeout = time.Minute
)

// watchBinlogPositionSearch handles the period after a replica reconnects, in which the primary
// searches its binary log for the replica's position and sends no events. On the primary, it
// reports the progress of the search, so that the replica stays in the ack set (the semi-sync
// replicas). On the replica, it extends the network timeout, because a timeout would restart the
// search.
func (h *databaseHost) watchBinlogPositionSearch(ctx context.Context, a *Agent) {
	self := a.Config.Node
	var logs hoststat.BinaryLogs
	var advanced cluster.Instant
	extended := false
	clock.RunEvery(ctx, a.settings.PollInterval(), func() {
		r, facts := h.executor.ClusterState()
		before := logs
		logs = hoststat.BinaryLogs{}
		if r.Primary == self && hasReplicaWaitingForEvents(self, facts) {
			logs = hoststat.ReadBinaryLogs(h.process.pid(), h.process.dataDir())
		}
		if logs.HasLaggingReaderAdvancedSince(before) {
			advanced = clock.Now()
		}
		h.isScanningBinlog.Store(advanced != 0 && clock.Now().Sub(advanced) < logReadProgressWindow)

		own := facts[self].Server.Replica
		extend := own.Source == r.Primary && own.Started && facts[r.Primary].Server.ScanningBinlog && (extended || !own.Receiving)
		if server, can := h.database.(db.NetTimeoutSetter); can && extend != extended {
			var netTimeout time.Duration // 0 selects the default network timeout
			if extend {
				netTimeout = logSearchNetTimeout
			}
			call, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if err := server.SetNetTimeout(call, netTimeout); err != nil {
				a.Log.Debug("failed to set the receiver's network timeout", "err", err)
				return
			}
			extended = extend
		}
	})
}

// hasReplicaWaitingForEvents reports whether a replica is connected to source but receives no events.
func hasReplicaWaitingForEvents(source cluster.NodeName, facts map[cluster.NodeName]cluster.Fact) bool {
	for _, f := range facts {
		if rep := f.Server.Replica; f.Server.State == cluster.ServerUp && rep.Source == source && rep.Receiver && !rep.Receiving {
			return true
		}
	}
	return false
}
