package agent

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// AccountUpdater creates the accounts that all nodes use on this host's server, and drops the
// accounts of addresses that no longer belong to a node. It connects as the server's administrator.
type AccountUpdater func(ctx context.Context, gone []netip.Addr) error

// accountRetryInterval is the delay before a failed account update is retried.
const accountRetryInterval = 10 * time.Second

// syncAccounts updates the server's accounts when the list of nodes has changed, because each node
// connects from its own address. The initial accounts are created by `baton setup`.
func (a *Agent) syncAccounts(ctx context.Context) {
	c := a.Config
	if a.UpdateAccounts == nil || c.IsWitness() || c.Mode == cluster.ModeObserve {
		return
	}
	var current []netip.Addr
	for _, n := range c.Nodes {
		current = append(current, n.Address)
	}
	slices.SortFunc(current, netip.Addr.Compare)

	file := filepath.Join(c.StateDir(), "accounts.json")
	var previous []netip.Addr
	err := atomicfile.ReadJSON(file, &previous)
	if errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.WriteJSON(file, current)
		previous = current
	}
	if err != nil {
		a.Log.Warn("failed to load or save the node addresses of the database accounts", "err", err)
		return
	}

	removed := slices.DeleteFunc(slices.Clone(previous), func(at netip.Addr) bool { return slices.Contains(current, at) })
	for !slices.Equal(previous, current) {
		if err = a.UpdateAccounts(ctx, removed); err == nil {
			err = atomicfile.WriteJSON(file, current)
			previous = current
		}
		if err == nil {
			a.Log.Info("updated the database accounts to match the nodes", "gone", removed)
			return
		}
		a.Log.Warn("failed to update the database accounts, will retry: run `baton setup` on this host, or check why the server's administrator cannot log in", "err", err)
		if !clock.Sleep(ctx, accountRetryInterval) {
			return
		}
	}
}
