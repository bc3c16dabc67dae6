package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// newTestConfig returns the configuration of a node whose state directory is in the test's
// temporary directory.
func newTestConfig(t *testing.T) *config.Config {
	t.Helper()
	c, found := config.Parse("/etc/baton/baton.yaml", []byte(`
node: db1
cluster: shop
data_dir: `+t.TempDir()+`
nodes: [{name: db1, address: 10.0.0.11}, {name: db2, address: 10.0.0.12}, {name: w1, role: witness, address: 10.0.0.13}]
server: {user: baton, replication: {user: r, password_file: r}, probe: {user: p, password_file: p}}
`))
	if err := errors.Join(found.Err(), os.MkdirAll(c.StateDir(), 0o700)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRemovedNode_AgentRefusesToStart(t *testing.T) {
	c := newTestConfig(t)
	if err := checkNotRemoved(c); err != nil {
		t.Errorf("error for a node that was not removed: %v", err)
	}
	if err := atomicfile.WriteJSON(removalFile(c), removal{Cluster: "shop", By: "alice", At: "2026-03-01T12:00:00Z"}); err != nil {
		t.Fatal(err)
	}
	err := checkNotRemoved(c)
	if !errors.Is(err, ErrNodeRemoved) || !strings.Contains(err.Error(), "by alice") ||
		!strings.Contains(err.Error(), "baton node add db1=10.0.0.11") {
		t.Errorf("unexpected error: %v", err)
	}
}

// Accounts are updated after a node was added or removed, with retries until that succeeds. They
// are not updated when an agent starts with the same nodes.
func TestSyncAccounts_RunsOnlyAfterNodeChanges(t *testing.T) {
	var calls [][]netip.Addr
	fails := 0
	a := &Agent{Options: Options{Config: newTestConfig(t), Log: slog.New(slog.DiscardHandler), UpdateAccounts: func(_ context.Context, gone []netip.Addr) error {
		calls = append(calls, gone)
		if fails--; fails >= 0 {
			return errors.New("access denied")
		}
		return nil
	}}}
	a.syncAccounts(t.Context())
	a.syncAccounts(t.Context())
	if len(calls) != 0 {
		t.Fatalf("the nodes are unchanged since `baton setup`, but the accounts were updated: %v", calls)
	}

	before := []netip.Addr{netip.MustParseAddr("10.0.0.11"), netip.MustParseAddr("10.0.0.12"), netip.MustParseAddr("10.0.0.14")}
	if err := atomicfile.WriteJSON(filepath.Join(a.Config.StateDir(), "accounts.json"), before); err != nil {
		t.Fatal(err)
	}
	fails = 1
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	a.syncAccounts(ctx) // the administrator's login fails, and the agent stops before the retry
	a.syncAccounts(t.Context())
	a.syncAccounts(t.Context())
	if len(calls) != 2 || len(calls[1]) != 1 || calls[1][0] != before[2] {
		t.Errorf("got the calls %v, want two for the removed address", calls)
	}
}
