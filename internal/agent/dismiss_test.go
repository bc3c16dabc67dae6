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

// nodeWithState is the configuration of a node whose agent keeps its things in a directory of
// the test.
func nodeWithState(t *testing.T) *config.Config {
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

func TestAnAgentThatWasRemovedDoesNotComeBack(t *testing.T) {
	c := nodeWithState(t)
	if err := wasDismissed(c); err != nil {
		t.Errorf("nobody has removed it: %v", err)
	}
	if err := atomicfile.Save(dismissalFile(c), dismissal{Cluster: "shop", By: "alice", At: "2026-03-01T12:00:00Z"}); err != nil {
		t.Fatal(err)
	}
	err := wasDismissed(c)
	if !errors.Is(err, ErrDismissed) || !strings.Contains(err.Error(), "by alice") ||
		!strings.Contains(err.Error(), "baton node add db1=10.0.0.11") {
		t.Errorf("it says %v", err)
	}
}

// TestTheAccountsFollowTheNodes: they are made when a node has come or gone, until that works,
// and not when an agent starts as before.
func TestTheAccountsFollowTheNodes(t *testing.T) {
	var asked [][]netip.Addr
	fails := 0
	a := &Agent{Options: Options{Config: nodeWithState(t), Log: slog.New(slog.DiscardHandler), Accounts: func(_ context.Context, gone []netip.Addr) error {
		asked = append(asked, gone)
		if fails--; fails >= 0 {
			return errors.New("access denied")
		}
		return nil
	}}}
	a.keepAccounts(t.Context())
	a.keepAccounts(t.Context())
	if len(asked) != 0 {
		t.Fatalf("nothing has changed since `baton setup`, and it was asked for %v", asked)
	}

	before := []netip.Addr{netip.MustParseAddr("10.0.0.11"), netip.MustParseAddr("10.0.0.12"), netip.MustParseAddr("10.0.0.14")}
	if err := atomicfile.Save(filepath.Join(a.Config.StateDir(), "accounts.json"), before); err != nil {
		t.Fatal(err)
	}
	fails = 1
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	a.keepAccounts(ctx) // the server does not let its administrator in; the agent ends meanwhile
	a.keepAccounts(t.Context())
	a.keepAccounts(t.Context())
	if len(asked) != 2 || len(asked[1]) != 1 || asked[1][0] != before[2] {
		t.Errorf("it was asked %v, want twice for the address that is gone", asked)
	}
}
