package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCopyBytes_OmitsBinaryAndRelayLogs(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{"ibdata1": 1, "undo_001": 10, "mysql-bin.000007": 100, "db1-relay-bin.1000002": 1000} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := CopyBytes(dir); err != nil || got != 11 {
		t.Errorf("CopyBytes is %d, %v; want 11", got, err)
	}
	if got, err := Bytes(dir); err != nil || got != 1111 {
		t.Errorf("Bytes is %d, %v; want 1111", got, err)
	}
}
