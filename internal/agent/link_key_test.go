package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSelfSignedPeerKey_IsReusedWhileValid(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, linkKeyFile)
	fingerprint := func(n cluster.NodeName) string {
		key, err := loadOrCreatePeerTLSKey(dir, n, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return key.Fingerprint()
	}

	first := fingerprint("db1")
	if st, err := os.Stat(file); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("the file is %v, %v; want mode 0600", st, err)
	}
	if fingerprint("db1") != first {
		t.Error("the next agent has a different key")
	}

	copied := fingerprint("db2")
	if copied == first {
		t.Error("a copy of the host has the same key under another name")
	}
	if err := os.Truncate(file, 100); err != nil {
		t.Fatal(err)
	}
	if fingerprint("db2") == copied {
		t.Error("a damaged key was not replaced")
	}
}
