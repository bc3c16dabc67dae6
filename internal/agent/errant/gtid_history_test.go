package errant

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/continuity"
	"github.com/baton-db/baton/internal/db"
)

// An agent of an earlier version drops Record.Reset when it rewrites the record.
func TestGTIDHistoryWatcher_ReportsChangeUntilAllNodesAreRepaired(t *testing.T) {
	w := OpenGTIDHistoryWatcher(t.TempDir(), false, slog.New(slog.DiscardHandler))
	w.state.Change = cluster.HistoryChange{ID: "reset", Writable: true}
	read := func(context.Context) (db.Observation, error) { return db.Observation{}, nil }
	for _, step := range []struct {
		name  string
		reset *cluster.HistoryReset
		want  string
	}{
		{"recorded", &cluster.HistoryReset{ID: "reset", Outdated: []cluster.NodeName{"db2"}}, "reset"},
		{"dropped from the record", nil, "reset"},
		{"repaired", &cluster.HistoryReset{ID: "reset"}, ""},
	} {
		o, err := w.Observe(t.Context(), read, cluster.Record{Reset: step.reset}, true)
		if err != nil || o.Server.History.ID != step.want {
			t.Errorf("%s: the change is %q, %v; want %q", step.name, o.Server.History.ID, err, step.want)
		}
	}
}

func TestOldestBinlog_HasNoTimestampIfEncrypted(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"binlog.index": "./binlog.000003\n", "binlog.000003": "\xfdbin\x01\x01\x2dMySQLReplicationKey"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := readOldestBinlog(db.GTIDHistory{DataDir: dir, BinlogIndexPath: "binlog.index"}, continuity.BinlogFile{})
	if err != nil || got.Number != 3 || got.Created != 0 {
		t.Errorf("got %+v, %v; want file 3 without a timestamp", got, err)
	}
}
