package dbhost

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// watchSharedStorage finds out whether a stall of the primary's disk affects this replica's disk too.
// The replica receives nothing then, so only a test write can show that. It is made only while the
// primary reports a late write, because the agent cannot exit while it waits for a disk.
func (h *Host) watchSharedStorage(ctx context.Context) {
	var reported cluster.StorageFact
	report := func(s cluster.StorageFact) {
		if s != reported {
			reported = s
			h.opts.Loop.UpdateNode(func(n *node.Node) { n.SetStorage(s) })
		}
	}
	self := h.opts.Config.Node
	for next := range clock.Wakeups(ctx, nil) {
		hang := h.opts.ActiveConfig().Settings.HangTimeout
		period := hang / progressSamples
		next.Reset(clock.TimeUntilNextTick(period))
		r, facts := h.opts.ClusterState()
		primary := facts[r.Primary].Server
		awaitsAck := primary.SemiSyncSource.Stuck || h.progress.awaitsAck.Load()
		report(cluster.StorageFact{IsWriteLate: r.Primary == self && h.progress.write.hasLasted(period, h.opts.Clock.Now()) && !awaitsAck})
		if r.Primary == self || !primary.Storage.IsWriteLate {
			continue
		}

		done := make(chan error, 1)
		go func() { done <- hoststat.WriteTestBlock(h.process.dataDir()) }()
		select {
		case err := <-done:
			if err != nil {
				h.opts.Log.Debug("failed to test the data directory's disk", "err", err)
			}
		case <-time.After(hang / 4):
			report(cluster.StorageFact{IsStalled: true})
			<-done           //nolint:errcheck // the stall is already reported
			next.Reset(hang) // the primary needs time to notice that its own disk works again
		}
	}
}
