package lab

import (
	"context"

	"github.com/baton-db/baton/test/lab/network"
)

// Throttle lets each of these replicas receive the first bytes from a node at full speed, and the rest
// at rate bytes a second, until Resume.
func (r *Replication) Throttle(ctx context.Context, node string, first, rate int, replicas ...string) error {
	var cut network.DropRules
	for _, replica := range replicas {
		cut = cut.And(network.RateLimit(node, Port, replica, first, rate))
	}
	return r.net.StartDropping(ctx, stallCutName, cut)
}
