package decide

import "github.com/baton-db/baton/internal/core/cluster"

// LocalEndpointTarget returns the primary to which a node points the endpoints on its own host,
// such as a proxy's configuration file. It returns "" if these endpoints should stay unchanged. A
// new primary becomes the target as soon as it accepts clients, and stays the target until there is
// another primary.
//
// If the node's copy of the cluster record may be outdated, the endpoints stay unchanged. The
// node's clients then keep connecting to the old server, which refuses them if it is no longer the
// primary.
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

// PrimaryAnnouncement is the message in which a new primary tells the other nodes that its firewall
// now admits clients. The message is sent directly and not through the store, so it arrives before
// the primary's published state. It stays valid for the whole epoch. Nodes use it only to route
// clients, never for a decision. A wrong announcement is harmless, because a node that must not
// serve refuses clients anyway.
type PrimaryAnnouncement struct {
	Primary cluster.NodeName
	Epoch   cluster.Epoch
}

// Matches reports whether the announcement names the same primary and epoch as the cluster record.
func (w PrimaryAnnouncement) Matches(r cluster.Record) bool {
	return w.Primary != "" && w.Primary == r.Primary && w.Epoch == r.Epoch
}
