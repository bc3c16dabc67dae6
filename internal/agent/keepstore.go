package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// How often the store's own troubles are looked for that come slowly.
const (
	fillsEvery     = 5 * time.Minute
	compareEvery   = 10 * time.Minute
	lookAfterLimit = 10 * time.Second
)

// keepStore keeps an etcd that somebody else runs from filling up, and has the members of
// the embedded one compared. Every node does, so that it goes on whoever is away.
func (a *Agent) keepStore(ctx context.Context) {
	reason, every := cluster.StoreNearlyFull, fillsEvery
	var look func(context.Context) (string, error)
	if m := a.store.member; m != nil {
		reason, every, look = cluster.StoreInconsistent, compareEvery, m.Differ
	} else {
		upkeep := store.NewUpkeep(a.store.etcd)
		look = func(ctx context.Context) (string, error) { return upkeep.Look(ctx, time.Now()) }
	}

	clock.Every(ctx, every, func() {
		call, cancel := context.WithTimeout(ctx, lookAfterLimit)
		problem, err := look(call)
		cancel()
		if err != nil && ctx.Err() == nil {
			a.Log.Warn("the store cannot be looked after; it is tried again", "err", err)
		} else {
			a.post(func(l *loop) {
				if reason == cluster.StoreNearlyFull && l.Cache.Record.Primary != l.Self {
					problem = "" // all nodes see the same: one says it
				}
				l.Conditions.Set(reason, problem)
			})
		}
	})
}
