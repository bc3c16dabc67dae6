package mariadb

import "github.com/baton-db/baton/internal/db"

// largePartialBytes is the size above which it is worth starting the rollback of a partially
// received transaction early.
const largePartialBytes = 1 << 20

// hasLargePartialTransaction reports whether the applier's only remaining work is a large,
// partially received transaction.
func (r replicaStatus) hasLargePartialTransaction(held db.ReplicaPosition) bool {
	received := r.sourcePos
	if r.sourceFile == r.appliedFile {
		received -= min(received, r.appliedPos)
	}
	return r.usingGTID && r.IsApplierRunning() && held.Executed.Contains(held.Received) && received > largePartialBytes
}
