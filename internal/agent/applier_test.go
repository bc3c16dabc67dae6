package agent

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

func TestApplierSample_ProgressSince(t *testing.T) {
	last := applierSample{db.ApplierWork{Rows: 1000}, time.Second, 1}
	for name, tt := range map[string]struct {
		rows uint64
		cpu  time.Duration
		want string
	}{
		"rows":             {1500, time.Second, "applying a long transaction: 1500 rows so far, 250 rows/s, tables in use: app.events"},
		"rollback":         {400, time.Second, "finishing or rolling back a transaction: 400 rows left, tables in use: app.events"},
		"DDL":              {1000, 2 * time.Second, "applying a long statement: 2s of CPU time so far, tables in use: app.events"},
		"waits for a lock": {1000, time.Second + 10*time.Millisecond, ""},
	} {
		now := applierSample{db.ApplierWork{Rows: tt.rows, Tables: []string{"app.events"}}, tt.cpu, cluster.Instant(1).Add(2 * time.Second)}
		if got := now.progressSince(last); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if got := now.progressSince(applierSample{}); got != "" {
			t.Errorf("%s: the first sample reports %q", name, got)
		}
	}
}
