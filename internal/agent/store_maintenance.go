package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Intervals and timeout of the checks for store problems that develop slowly.
const (
	storeUsageCheckInterval = 5 * time.Minute
	storeCompareInterval    = 10 * time.Minute
	storeMaintenanceTimeout = 10 * time.Second
)

// runStoreMaintenance runs periodic store maintenance. For an external etcd, it keeps the database
// from filling up. For the embedded store, it checks that all members have the same data. Every
// node runs it, so that it continues when any node is down.
func runStoreMaintenance(ctx context.Context, env *environment, s *storeClient) {
	reason, every := cluster.StoreNearlyFull, storeUsageCheckInterval
	check := s.etcd.Compact
	if m := s.member; m != nil {
		reason, every, check = cluster.StoreInconsistent, storeCompareInterval, m.CheckConsistency
	}

	clock.RunEvery(ctx, every, func() {
		call, cancel := context.WithTimeout(ctx, storeMaintenanceTimeout)
		problem, err := check(call)
		cancel()
		if err != nil && ctx.Err() == nil {
			env.Log.Warn("store maintenance failed, will retry", "err", err)
		} else {
			env.postEvent(func(l *mainLoop) {
				if reason == cluster.StoreNearlyFull && l.node.Cache.Record.Primary != l.node.Self {
					problem = "" // all nodes see the same problem, so only the primary reports it
				}
				l.node.Conditions.Set(reason, problem)
			})
		}
	})
}
