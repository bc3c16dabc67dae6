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

// Accounts gives this host's server the accounts with which all nodes connect, as its
// administrator, and removes those of addresses that are no node's any more.
type Accounts func(ctx context.Context, gone []netip.Addr) error

// accountsAgain is the pause before the server is asked again that could not be.
const accountsAgain = 10 * time.Second

// keepAccounts has the server's accounts follow the nodes: each connects from its own address.
// The first time `baton setup` has made them.
func (a *Agent) keepAccounts(ctx context.Context) {
	c := a.Config
	if a.Accounts == nil || c.Witness() || c.Mode == cluster.ModeObserve {
		return
	}
	var now []netip.Addr
	for _, n := range c.Nodes {
		now = append(now, n.Address)
	}
	slices.SortFunc(now, netip.Addr.Compare)

	file := filepath.Join(c.StateDir(), "accounts.json")
	var had []netip.Addr
	err := atomicfile.Load(file, &had)
	if errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.Save(file, now)
		had = now
	}
	if err != nil {
		a.Log.Warn("remember from where the nodes connect to the server", "err", err)
		return
	}

	gone := slices.DeleteFunc(slices.Clone(had), func(at netip.Addr) bool { return slices.Contains(now, at) })
	for !slices.Equal(had, now) {
		if err = a.Accounts(ctx, gone); err == nil {
			err = atomicfile.Save(file, now)
			had = now
		}
		if err == nil {
			a.Log.Info("the server's accounts are those of the nodes", "gone", gone)
			return
		}
		a.Log.Warn("the server's accounts are not those of the nodes: run `baton setup` on this host, or see why its administrator is not let in; it is tried again", "err", err)
		if !clock.Waited(ctx, accountsAgain) {
			return
		}
	}
}
