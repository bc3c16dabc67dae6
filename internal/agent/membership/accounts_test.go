package membership

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// Accounts are updated after a node was added or removed, with retries until that succeeds. They
// are not updated when an agent starts with the same nodes.
func TestSyncAccounts_RunsOnlyAfterNodeChanges(t *testing.T) {
	var calls [][]netip.Addr
	fails := 0
	c := newTestConfig(t)
	update := func(_ context.Context, gone []netip.Addr) error {
		calls = append(calls, gone)
		if fails--; fails >= 0 {
			return errors.New("access denied")
		}
		return nil
	}
	syncAccounts := func(ctx context.Context) { SyncAccounts(ctx, c, update, slog.New(slog.DiscardHandler)) }
	syncAccounts(t.Context())
	syncAccounts(t.Context())
	if len(calls) != 0 {
		t.Fatalf("the nodes are unchanged since `baton setup`, but the accounts were updated: %v", calls)
	}

	before := []netip.Addr{netip.MustParseAddr("10.0.0.11"), netip.MustParseAddr("10.0.0.12"), netip.MustParseAddr("10.0.0.14")}
	if err := atomicfile.WriteJSON(filepath.Join(c.StateDir(), "accounts.json"), before); err != nil {
		t.Fatal(err)
	}
	fails = 1
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	syncAccounts(ctx) // the administrator's login fails, and the agent stops before the retry
	syncAccounts(t.Context())
	syncAccounts(t.Context())
	if len(calls) != 2 || len(calls[1]) != 1 || calls[1][0] != before[2] {
		t.Errorf("got the calls %v, want two for the removed address", calls)
	}
}
