package cluster

import (
	"fmt"
	"slices"
)

// RejoinMethod selects how a node that cannot simply resume replication returns to the cluster.
type RejoinMethod string

// The rejoin methods.
const (
	RejoinRewind  RejoinMethod = "rewind"  // undo the errant transactions, then replicate
	RejoinReclone RejoinMethod = "reclone" // replace the data with a copy from another server, then replicate
	RejoinHold    RejoinMethod = "hold"    // leave the node unchanged until the operator decides
	RejoinAsIs    RejoinMethod = "as-is"   // replicate from the current position, after the operator has repaired the GTID history
)

// RejoinPolicy selects how a node with errant transactions rejoins automatically.
type RejoinPolicy struct {
	Acknowledged   RejoinMethod `json:"acknowledged,omitempty"`   // the method if a client may have seen one of the errant transactions commit
	Unacknowledged RejoinMethod `json:"unacknowledged,omitempty"` // the method if no client saw any of the errant transactions commit
	// RecloneLimit is the largest ErrantSummary.RecloneBytes for which a reclone replaces an impossible
	// rewind of unacknowledged transactions. 0 means never.
	RecloneLimit int64 `json:"reclone_limit,omitempty"`
}

// Rejoin describes a rejoin in progress, which makes a server a replica again. Only one rejoin runs
// at a time, because the rejoining node's copy of the data is unavailable meanwhile.
type Rejoin struct {
	ID     string       `json:"id"` // ID of the request that started the rejoin
	Node   NodeName     `json:"node"`
	Method RejoinMethod `json:"method"`
	Donor  NodeName     `json:"donor,omitempty"` // the node from which a reclone copies the data
	Drop   bool         `json:"drop,omitempty"`  // delete the old data once a reclone has finished
	By     string       `json:"by,omitempty"`    // the requesting user
	At     string       `json:"at,omitempty"`    // time of the request, for display
}

// FinishedRejoin is the result of the most recently finished rejoin.
type FinishedRejoin struct {
	ID     string       `json:"id"`
	Node   NodeName     `json:"node"`
	Method RejoinMethod `json:"method"`
	Failed string       `json:"failed,omitempty"` // the failure reason; empty if the node replicates again
	Detail string       `json:"detail,omitempty"`
	// EndedEarly is true if the next rejoin began before the node had resumed replication.
	EndedEarly bool `json:"ended_early,omitempty"`
}

// RejoinResult is a node's report that the rejoin work on its own host has succeeded or failed.
type RejoinResult struct {
	ID     string `json:"id"`
	Failed string `json:"failed,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// RejoinOf returns the rejoin in progress for node n, or nil if n is not rejoining.
func (r Record) RejoinOf(n NodeName) *Rejoin {
	if r.Rejoin == nil || r.Rejoin.Node != n {
		return nil
	}
	return r.Rejoin
}

// MayElectionNeedDataOf reports whether an election could need the data of node n. That is the case
// if n is the primary or the candidate, or acknowledges commits. It is also the case if n was the
// primary or in the ack set in an earlier epoch that is still listed in Quorums.
func (r Record) MayElectionNeedDataOf(n NodeName) bool {
	return r.Primary == n || r.Candidate == n || r.Joining == n ||
		slices.ContainsFunc(r.Quorums, func(q AckQuorum) bool { return q.Primary == n || slices.Contains(q.Members, n) })
}

// IsLocalWorkFinished reports whether the node's published state f has a result for this rejoin. The
// rejoin work on that host has then succeeded or failed.
func (j Rejoin) IsLocalWorkFinished(f Fact) bool {
	return f.RejoinResult != nil && f.RejoinResult.ID == j.ID
}

func (j Rejoin) String() string {
	text := fmt.Sprintf("%s of %s", j.Method, j.Node)
	if j.Donor != "" {
		text += " from " + string(j.Donor)
	}
	if j.By != "" {
		text += ", requested by " + j.By
	}
	return text
}

// DescribeSourceRefusal explains error 1236 on a replica of source.
func DescribeSourceRefusal(source NodeName) string {
	return fmt.Sprintf("%s refuses to send its binary log from this server's position (error 1236)", source)
}
