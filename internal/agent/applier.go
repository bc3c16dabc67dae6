package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/clock"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/vitals"
)

const (
	// applierSamples is how often the applier is sampled within timing.promote_stall.
	applierSamples = 5
	// applierMinimumCPU is more than a thread that waits for a lock can use between two samples.
	applierMinimumCPU = 15 * time.Millisecond
	// applierTablesShown is how many tables the progress names.
	applierTablesShown = 3
)

// applierSample is one reading of the applier.
type applierSample struct {
	db.ApplierWork
	cpu time.Duration
	at  cluster.Instant
}

// reportApplierProgress reports work within one long transaction, which changes no GTID position,
// while a promotion waits for this server. Without it the candidate would count as stalled.
func (h *hostParts) reportApplierProgress(ctx context.Context, a *Agent) {
	var last applierSample
	for next := range clock.Rounds(ctx, nil) {
		stall := a.inForce().settings.PromoteStall
		next.Reset(min(stall/applierSamples, time.Second))
		r, facts := h.executor.Situation()
		if !isApplierAwaited(a.Config.Node, r, facts[a.Config.Node].Server) {
			last = applierSample{}
			continue
		}

		call, cancel := context.WithTimeout(ctx, stall)
		work, err := h.database.ApplierWork(call)
		cancel()
		if err != nil {
			a.Log.Warn("read the applier's progress", "err", err)
			continue
		}
		now := applierSample{work, vitals.ThreadTime(h.process.pid(), work.Threads), clock.Now()}
		if text := now.progressSince(last); text != "" {
			h.executor.Progressed(text)
		}
		last = now
	}
}

// isApplierAwaited reports whether a promotion waits for this server to apply what it has received.
func isApplierAwaited(self cluster.NodeName, r cluster.Record, s cluster.ServerFact) bool {
	return r.Phase == cluster.PhasePromoting && (r.Primary == self || r.Source == self) &&
		s.State == cluster.ServerUp && s.Replica.Applier && !s.Executed.Contains(r.Required)
}

// progressSince describes the work since an earlier sample; empty if there was none. DDL changes
// no rows, so the threads' CPU time counts, too.
func (s applierSample) progressSince(last applierSample) string {
	if last.at == 0 {
		return ""
	}
	var where string
	if tables := slices.Sorted(slices.Values(s.Tables)); len(tables) > 0 {
		where = ", tables in use: " + strings.Join(tables[:min(len(tables), applierTablesShown)], ", ")
	}
	switch {
	case s.Rows > last.Rows:
		rate := float64(s.Rows-last.Rows) / s.at.Sub(last.at).Seconds()
		return fmt.Sprintf("applying a long transaction: %d rows so far, %.0f rows/s%s", s.Rows, rate, where)
	case s.Rows < last.Rows:
		return fmt.Sprintf("finishing or rolling back a transaction: %d rows left%s", s.Rows, where)
	case s.cpu-last.cpu >= applierMinimumCPU:
		return fmt.Sprintf("applying a long statement: %s of CPU time so far%s", s.cpu.Round(10*time.Millisecond), where)
	}
	return ""
}
