package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMeasureSizes_FollowsSymlinkAndCountsOnlyCopiedFiles(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	copied := []string{"ibdata1", "undo001", "mysql.ibd", "aria_log.00000001", "app/t.ibd", "app/t.frm"}
	for _, name := range append(copied, "ib_logfile0", "#innodb_redo/#ib_redo7", "ibtmp1", "#innodb_temp/temp_1.ibt",
		"#ib_16384_0.dblwr", "db1-slow.log", "db1.err", "logs/bin.000001", "baton_reclone/.before-reclone-1/ibdata1", "lost+found/#12") {
		writeTestFile(t, filepath.Join(dir, name), "x")
	}
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	if got, err := MeasureSizes(link); err != nil || got.CopyBytes != int64(len(copied)) || got.RedoBytes != 2 {
		t.Errorf("the sizes are %+v, %v; want %d to copy and a redo log of 2", got, err, len(copied))
	}
}

func TestMeasureSizes_OmitsBinaryAndRelayLogs(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{"ibdata1": 1, "undo_001": 10, "mysql-bin.000007": 100, "db1-relay-bin.1000002": 1000} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := MeasureSizes(dir); err != nil || got.CopyBytes != 11 {
		t.Errorf("the sizes are %+v, %v; want 11 to copy", got, err)
	}
	if got, err := TotalBytes(dir); err != nil || got != 1111 {
		t.Errorf("TotalBytes is %d, %v; want 1111", got, err)
	}
}

func TestOldDataBytes_CountsOnlyDataOfEarlierReclones(t *testing.T) {
	parent := t.TempDir()
	for _, name := range []string{"data/ibdata1", "data.before-reclone-1/ibdata1", "data.before-reclone-2/app/t.ibd", "data.reclone/ibdata1", "data2.before-reclone-1/ibdata1"} {
		writeTestFile(t, filepath.Join(parent, name), "x")
	}
	if got, err := Dir(filepath.Join(parent, "data")).OldDataBytes(); err != nil || got != 2 {
		t.Errorf("OldDataBytes is %d, %v; want 2", got, err)
	}
}
