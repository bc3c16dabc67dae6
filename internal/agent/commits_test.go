package agent

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/hoststat"
)

func TestCommitProgress(t *testing.T) {
	const limit = 3 * time.Second
	nothing := func(*os.File) error { return nil }
	write := func(f *os.File) error { _, err := f.WriteString("event"); return err }
	send := func(f *os.File) error { _, err := f.Seek(100, io.SeekCurrent); return err }
	for name, tt := range map[string]struct {
		how             detect.WriteEnd
		silent          bool // the status query is not answered
		server          func(log *os.File) error
		blocked, failed bool
	}{
		"commits wait in a hung server":       {detect.WriteWaits, true, nothing, true, false},
		"commits wait for a replica":          {detect.WriteWaits, false, nothing, false, false},
		"a large transaction is being sent":   {detect.WriteWaits, true, send, false, false},
		"a backup holds a lock":               {detect.WriteLocked, true, nothing, false, false},
		"the probe does not return":           {detect.WriteSilent, true, nothing, false, true},
		"it queues behind a large commit":     {detect.WriteSilent, true, write, false, false},
		"it hangs while a replica catches up": {detect.WriteSilent, false, send, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			log, err := os.Create(filepath.Join(t.TempDir(), "binlog.000001"))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			var commits commitProgress
			var writes detect.Writes
			var progress detect.Progress
			var logs hoststat.BinaryLogs
			var judge node.Judge
			now := cluster.Instant(time.Hour)
			judge.Answered(cluster.ServerFact{}, "", now)
			for range 6 {
				if err := tt.server(log); err != nil {
					t.Fatal(err)
				}
				probe := detect.Write{Asked: now, Ended: now.Add(time.Second), How: tt.how}
				now = probe.Ended
				before := logs
				logs = hoststat.ReadBinaryLogs(os.Getpid(), "")
				progress = progress.Observe(detect.Sample{At: now, LogWritten: logs.WrittenSince(before),
					LogSent: logs.ReadSince(before)}, limit)
				judge.Progressed(progress.OfServer())
				commits.observe(probe, tt.silent && judge.Silent(true, now, limit).State == cluster.ServerHung)
				writes = writes.Observe(probe).Progressed(progress.OfCommits().At)
			}
			why, _ := writes.Stuck(limit)
			if blocked := commits.blocked(now, limit); (blocked != "") != tt.blocked || (why != cluster.NoReason) != tt.failed {
				t.Errorf("blocked: %q, failed: %q; want %t and %t", blocked, why, tt.blocked, tt.failed)
			}
		})
	}
}
