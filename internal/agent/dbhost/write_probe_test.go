package dbhost

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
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
	synctest.Test(t, func(t *testing.T) {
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

func TestWriteStall_IsRecordedInTimeline(t *testing.T) {
	ms := func(n int) cluster.Instant {
		return cluster.Instant(time.Hour).Add(time.Duration(n) * time.Millisecond)
	}
	write := func(started, ended int, outcome detect.WriteOutcome) detect.WriteAttempt {
		return detect.WriteAttempt{StartedAt: ms(started), EndedAt: ms(ended), Outcome: outcome}
	}
	for name, tt := range map[string]struct {
		writes []detect.WriteAttempt
		want   []cluster.Instant // start times of the stalls
		lasts  bool
	}{
		"all writes complete": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 255, detect.WriteDone)}, nil, false},
		"commits wait for a replica": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteAwaitsAck), write(1000, 1700, detect.WriteAwaitsAck)}, []cluster.Instant{ms(5)}, true},
		"commits wait and then complete": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteAwaitsAck), write(1000, 1100, detect.WriteDone)}, []cluster.Instant{ms(5)}, false},
		"one write is slow": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 850, detect.WriteDone)}, []cluster.Instant{ms(250)}, false},
		"no write has completed in this epoch yet": {[]detect.WriteAttempt{write(0, 700, detect.WriteAwaitsAck),
			write(750, 760, detect.WriteDone)}, nil, false},
		"a backup holds a lock": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteLocked)}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			recorder := timeline.NewRecorder(timeline.Options{Node: "db2", Clock: "boot", Now: clock.Now})
			recorder.ObserveClusterRecord(cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting}, 1)
			s := writeStallTracker{timeline: recorder}
			for _, w := range tt.writes {
				s.observe(w, 250*time.Millisecond, time.Second)
			}
			p, _ := s.timeline.EpochTimeline(5)
			var since []cluster.Instant
			for _, e := range p.Events {
				since = append(since, e.At)
			}
			if diff := cmp.Diff(tt.want, since); diff != "" || s.isStalled() != tt.lasts {
				t.Errorf("stalled: %t; (-want +got):\n%s", s.isStalled(), diff)
			}
		})
	}
}

func TestWriteStallTracker_ExpectsNextWriteOnlyWhileProbesShowWrites(t *testing.T) {
	for outcome, want := range map[detect.WriteOutcome]time.Duration{detect.WriteAwaitsAck: 3 * time.Second, detect.WriteNoConnection: 0} {
		recorder := timeline.NewRecorder(timeline.Options{Node: "db2", Now: clock.Now})
		recorder.ObserveClusterRecord(cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting}, 1)
		s, written := writeStallTracker{timeline: recorder}, cluster.Instant(time.Second)
		s.observe(detect.WriteAttempt{StartedAt: written, EndedAt: written, Outcome: detect.WriteDone}, time.Second, time.Second)
		s.observe(detect.WriteAttempt{Outcome: outcome}, time.Second, time.Second)
		recorder.BeginStepAt(timeline.StepFence, written.Add(3*time.Second), "")
		p, _ := recorder.EpochTimeline(5)
		if got := p.Events[len(p.Events)-1].SinceWrite; got != want {
			t.Errorf("after the probe result %v, writes may have stopped %s before the fencing, want %s", outcome, got, want)
		}
	}
}
