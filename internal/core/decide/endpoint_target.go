package decide

import "github.com/baton-db/baton/internal/core/cluster"

// LocalEndpointTarget returns the primary to which a node points its host-local endpoints, such as
// a proxy's configuration file. It returns "" if they should stay unchanged. A new primary becomes
// the target as soon as it accepts clients, and stays the target until there is another primary.
//
// A node whose cluster record may be outdated changes nothing. Its clients keep connecting to the
// old server, which refuses them if it is no longer primary.
func LocalEndpointTarget(w World) cluster.NodeName {
	r := w.Record
	switch {
	case w.StoreUnavailable, w.StoreRollback != "", w.DecodeError != "", w.RecordRev == 0, r.SchemaVersion > cluster.MaxSchemaVersion:
		return ""
	case r.Phase == cluster.PhasePromoting && w.fact(r.Primary).ServingEpoch != r.Epoch && !w.Announcement.Matches(r):
		return ""
	}
	return r.Primary
}

// PrimaryAnnouncement is a new primary's direct message to the other nodes that its firewall gate
// accepts clients. It bypasses the store, so it arrives before the primary's published state, and
// it stays valid for the whole epoch. It only routes clients and affects no decision: a node that
// may not serve refuses clients anyway.
type PrimaryAnnouncement struct {
	Primary cluster.NodeName
	Epoch   cluster.Epoch
}

// Matches reports whether the announcement names the same primary and epoch as the cluster record.
func (w PrimaryAnnouncement) Matches(r cluster.Record) bool {
	return w.Primary != "" && w.Primary == r.Primary && w.Epoch == r.Epoch
}
