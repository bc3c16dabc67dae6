package cluster

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/gtid"
)

// HistoryChange reports that a server's GTID history was changed outside replication, so that
// its GTID sets no longer describe its data. The zero value is no change.
type HistoryChange struct {
	ID   string `json:"id"`
	What string `json:"what"`
	// Writable is true if the server accepted writes at the time of the change.
	Writable bool `json:"writable,omitempty"`
}

// HistoryReset records that the GTID history of a primary was changed outside replication. GTID
// sets from before and after the change cannot be compared, because the same GTID may name
// different transactions.
type HistoryReset struct {
	ID   string   `json:"id"` // ID of the HistoryChange
	Node NodeName `json:"node"`
	What string   `json:"what"`
	// Outdated are the nodes whose GTID positions belong to a different history than the primary's,
	// sorted.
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
		return gtid.Set{} // the replica's position is unknown, or it would not request these GTIDs
	}
	return needs
}

// GTIDHistoryMismatchReason returns why the GTID sets of n cannot be compared with the cluster's, or "" if
// they can. Such a node does not replicate, is not elected and is never rewound.
func (r Record) GTIDHistoryMismatchReason(n NodeName, s ServerFact) string {
	switch {
	case r.HasOutdatedGTIDHistory(n):
		return fmt.Sprintf("its GTID history is not the primary's (%s: %s)", r.Reset.Node, r.Reset.What)
	case n != r.Primary && r.IsNewGTIDHistoryChange(s.History):
		return "its GTID history does not describe its data: " + s.History.What
	case r.LacksGTIDPosition(n, s):
		return "it has data of this cluster and an empty GTID state, so it would apply transactions twice"
	}
	return ""
}

// LacksGTIDPosition reports whether n is a replica that was restored from a backup without its GTID
// position. It is false during bootstrap, when all servers may be in that state and still have
// equal data.
func (r Record) LacksGTIDPosition(n NodeName, s ServerFact) bool {
	founded := len(r.Quorums) > 0 && r.Quorums[0].Primary != ""
	return founded && n != r.Primary && n != r.CurrentAckQuorum().Primary && r.RejoinOf(n) == nil &&
		s.State == ServerUp && s.Marker != 0 && s.Executed.IsZero() && !s.Replica.Started
}
