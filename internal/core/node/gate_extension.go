package node

import "github.com/baton-db/baton/internal/core/cluster"

// gateFailure is a series of failed attempts to extend the firewall gate's timeout.
type gateFailure struct {
	epoch cluster.Epoch
	since cluster.Instant
}

// RecordGateExtension records whether a renewal has reached the firewall gate. If none has for a
// whole lease, the kernel has closed the gate. The holder then revokes its lease, which would
// otherwise keep the other nodes from serving the clients.
func (k *LeaseHolder) RecordGateExtension(hasFailed bool, now cluster.Instant) (isRevoked bool) {
	switch epoch := k.Current.Epoch; {
	case !hasFailed:
		k.gateFailure = gateFailure{}
	case k.gateFailure.epoch != epoch:
		k.gateFailure = gateFailure{epoch, now}
	case now.Sub(k.gateFailure.since) >= max(k.Settings.Lease, k.Settings.GracePeriod()):
		k.Revoke(epoch)
		return true
	}
	return false
}
