package dbtest

import (
	"os"
	"testing"

	"github.com/baton-db/baton/internal/db/binlog"
)

// TruncateLastCommit ends a binary log file inside its last commit event. That event is not always the
// last one of the file: MariaDB appends a checkpoint event at some time after a rotation.
func TruncateLastCommit(t testing.TB, path string, missingBytes int64) {
	t.Helper()
	log, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var commitEnd int64
	for at, size := int64(len(binlog.Magic)), int64(len(log)); size-at >= binlog.HeaderLength; {
		h := binlog.ParseHeader(log[at:])
		if !h.IsPlausible(size - at) {
			break
		}
		if at += h.Length; h.Kind == binlog.Xid {
			commitEnd = at
		}
	}
	if commitEnd == 0 {
		t.Fatalf("%s has no commit event", path)
	}
	if err := os.Truncate(path, commitEnd-missingBytes); err != nil {
		t.Fatal(err)
	}
}
