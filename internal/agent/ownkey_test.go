package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestANodeKeepsItsOwnKeyAsLongAsItIsOfUse(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, ownKeyFile)
	of := func(n cluster.NodeName) string {
		key, err := ownKey(dir, n, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return key.Fingerprint()
	}

	first := of("db1")
	if st, err := os.Stat(file); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("the file is %v, %v; want one for its owner alone", st, err)
	}
	if of("db1") != first {
		t.Error("the next agent has another key")
	}

	copied := of("db2")
	if copied == first {
		t.Error("a copy of the host has the same key under another name")
	}
	if err := os.Truncate(file, 100); err != nil {
		t.Fatal(err)
	}
	if of("db2") == copied {
		t.Error("a damaged key was not replaced")
	}
}
