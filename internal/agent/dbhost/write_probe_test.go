package dbhost

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// Only a write that completed, or that was rejected on purpose, shows that the server works. A
// rejection because of the account or the statement is not evidence of a server failure.
func TestClassifyWrite_MapsEveryProbeResultToOutcome(t *testing.T) {
	for verdict, want := range map[db.ProbeOutcome][2]detect.WriteOutcome{
		db.VerdictOK:                 {detect.WriteDone, detect.WriteDone},
		db.VerdictAckWait:            {detect.WriteAwaitsAck, detect.WriteAwaitsAck},
		db.VerdictLockWait:           {detect.WriteLocked, detect.WriteLocked},
		db.VerdictReadOnly:           {detect.WriteExpectedError, detect.WriteExpectedError},
		db.VerdictNoSchema:           {detect.WriteExpectedError, detect.WriteRefused},
		db.VerdictKilled:             {detect.WriteExpectedError, detect.WriteExpectedError},
		db.VerdictTooManyConnections: {detect.WriteNoConnection, detect.WriteNoConnection},
		db.VerdictDiskFull:           {detect.WriteDiskFull, detect.WriteDiskFull},
		db.VerdictDiskReadOnly:       {detect.WriteDiskReadOnly, detect.WriteDiskReadOnly},
		db.VerdictTimeout:            {detect.WriteTimedOut, detect.WriteTimedOut},
		db.VerdictDenied:             {detect.WriteRefused, detect.WriteRefused},
		db.VerdictBadStatement:       {detect.WriteRefused, detect.WriteRefused},
		db.VerdictConnectionLost:     {detect.WriteFailed, detect.WriteFailed},
		db.VerdictFailed:             {detect.WriteFailed, detect.WriteFailed},
	} {
		if got := [2]detect.WriteOutcome{classifyBuiltinWriteProbe(verdict), classifyCustomWriteProbe(verdict)}; got != want {
			t.Errorf("%s: %v, want %v", verdict, got, want)
		}
	}
}

// writeResultRecorder is a fake main loop that keeps the last result of the write probes.
type writeResultRecorder struct {
	MainLoop
	last WriteProbeResult
}

func (r *writeResultRecorder) OnWriteProbeResult(p WriteProbeResult) { r.last = p }

// A primary was replaced because its disk was full, and the disk was then fixed. If the failure
// were not cleared, the node would be replaced again as soon as it became the primary.
func TestWriteProbe_ClearsFailureAfterDemotion(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := &writeResultRecorder{last: WriteProbeResult{FailureDetail: "disk full"}}
		c := &config.Config{Node: "db1"}
		c.Detection.Normal = time.Second
		h := &Host{opts: Options{Config: c, Platform: LocalPlatform(), Loop: l, ActiveConfig: func() *config.Active { return &config.Active{Config: c} },
			Timeline: timeline.NewRecorder(timeline.Options{})}, process: &serverProcess{platform: LocalPlatform()},
			executor: &executor.Host{ClusterState: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
				return cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db2"}, nil
			}}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		h.runWriteProbes(ctx)
		if l.last.FailureDetail != "" {
			t.Errorf("the write failure is still %q", l.last.FailureDetail)
		}
	})
}
