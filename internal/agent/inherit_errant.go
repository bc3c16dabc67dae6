package agent

import (
	"context"

	"github.com/baton-db/baton/internal/core/cluster"
)

// restoreErrantGTIDs reads this server's errant transactions from the node state that the previous
// agent published in the store. This is needed if the previous agent's version did not save them to
// disk. Without them, the node could be promoted until its server is compared with the primary
// again.
func (a *Agent) restoreErrantGTIDs(ctx context.Context) {
	if a.state.Epoch == 0 || a.state.HasErrant || !a.state.Errant.IsZero() || a.Config.Mode != cluster.ModeActive {
		return
	}
	call, cancel := context.WithTimeout(ctx, 2*a.settings.StoreTimeout)
	defer cancel()
	snapshot, err := a.store.Snapshot(call)
	if err != nil {
		a.Log.Warn("failed to read the previous agent's errant transactions", "err", err)
		return
	}
	a.loop.Divergence.Errant = snapshot.Facts[a.Config.Node].Value.Errant
}
