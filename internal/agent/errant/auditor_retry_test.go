package errant

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/logmatch"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

type serverWithoutLogList struct{ db.Server }

func (serverWithoutLogList) BinaryLogs(context.Context) ([]string, error) {
	return nil, errors.New("invalid connection")
}

func TestAuditor_RetriesAsSoonAsServerReturns(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var attempts atomic.Int32
		a := &auditor{wake: make(chan struct{}, 1), Options: Options{AuditDir: t.TempDir(), Database: serverWithoutLogList{},
			Log: slog.New(slog.DiscardHandler), OnAudit: func(gtid.Set, cluster.ErrantSummary) { attempts.Add(1) }}}
		go a.run(t.Context())
		synctest.Wait()
		for i, step := range []struct {
			state cluster.ServerState
			want  int32
		}{{cluster.ServerUp, 1}, {cluster.ServerUp, 1}, {cluster.ServerStopped, 1}, {cluster.ServerUp, 2}} {
			a.updateNodeState(nodeState{errant: logmatch.SetOf("0-1-5"), server: cluster.ServerFact{State: step.state}})
			if synctest.Wait(); attempts.Load() != step.want {
				t.Errorf("step %d: got %d attempts, want %d", i, attempts.Load(), step.want)
			}
		}
	})
}
