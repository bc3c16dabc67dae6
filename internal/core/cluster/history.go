package cluster

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/gtid"
)

// HistoryChange describes a change of a server's GTID history that replication did not cause, such
// as RESET MASTER. After such a change, the server's GTID sets no longer describe its data. The
// zero value means that there was no change.
type HistoryChange struct {
	ID   string `json:"id"`
	What string `json:"what"`
	// Writable is true if the server accepted writes at the time of the change.
	Writable bool `json:"writable,omitempty"`
}

// HistoryReset is the cluster record's entry for a change of a primary's GTID history that
// replication did not cause, such as RESET MASTER. GTID sets from before and after the change
// cannot be compared, because the same GTID may name different transactions.
type HistoryReset struct {
	ID   string   `json:"id"` // ID of the HistoryChange
	Node NodeName `json:"node"`
	What string   `json:"what"`
	// Outdated lists, in sorted order, the nodes whose GTID positions belong to a different GTID
	// history than the primary's.
	Outdated []NodeName `json:"outdated,omitempty"`
}

// HasOutdatedGTIDHistory reports whether the GTID positions of node n belong to a different GTID
// history than the primary's.
func (r Record) HasOutdatedGTIDHistory(n NodeName) bool {
	return r.Reset != nil && slices.Contains(r.Reset.Outdated, n)
}

// IsNewGTIDHistoryChange reports whether c, a change of a server's GTID history such as RESET
// MASTER, is not yet stored in the cluster record.
func (r Record) IsNewGTIDHistoryChange(c HistoryChange) bool {
	return c.ID != "" && (r.Reset == nil || r.Reset.ID != c.ID)
}

// PurgedGTIDsNeededFrom returns the transactions that s still has to replicate but that the source
// has purged from its binary log.
func (s ServerFact) PurgedGTIDsNeededFrom(source ServerFact) gtid.Set {
	has := s.Executed.Union(s.Replica.Received) // a delayed replica keeps received transactions in its relay log
	needs := source.Purged.Subtract(has)
	if s.Executed.IsZero() || has.HasSkippedAnyOf(needs) {
		return gtid.Set{} // the replica's position is unknown, or is already past these sequence numbers
	}
	return needs
}

// GTIDHistoryMismatchReason returns why the GTID sets of node n cannot be compared with those of
// the other nodes, or "" if they can be compared. A node with such a mismatch does not replicate
// and is not elected. Baton also never rewinds it (undoes its errant transactions).
func (r Record) GTIDHistoryMismatchReason(n NodeName, s ServerFact) string {
	switch {
	case r.HasOutdatedGTIDHistory(n):
		return fmt.Sprintf("its GTID history is not the primary's (%s: %s)", r.Reset.Node, r.Reset.What)
	case n != r.Primary && r.IsNewGTIDHistoryChange(s.History):
		return "its GTID history does not describe its data: " + s.History.What
	case r.DescribeUnverifiedPosition(n, s) != "":
		return r.DescribeUnverifiedPosition(n, s)
	case r.LacksGTIDPosition(n, s):
		return "it has data of this cluster and an empty GTID state, so it would apply transactions twice"
	}
	return ""
}

// LacksGTIDPosition reports whether n is a replica that was restored from a backup without its GTID
// position. It returns false while the cluster is bootstrapped, because all servers may then lack a
// GTID position and still have the same data.
func (r Record) LacksGTIDPosition(n NodeName, s ServerFact) bool {
	founded := len(r.Quorums) > 0 && r.Quorums[0].Primary != ""
	return founded && n != r.Primary && n != r.CurrentAckQuorum().Primary && r.RejoinOf(n) == nil &&
		s.HasClusterDataWithoutGTIDs() && !s.Replica.Started
}

// HasClusterDataWithoutGTIDs reports whether a running server has an epoch marker and an empty GTID state.
func (s ServerFact) HasClusterDataWithoutGTIDs() bool {
	return s.State == ServerUp && s.Marker != 0 && s.Executed.IsZero()
}
