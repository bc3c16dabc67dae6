package api

import "github.com/baton-db/baton/internal/core/cluster"

// StoreMember is a member of the store.
type StoreMember struct {
	Node   cluster.NodeName `json:"node"` // For an external store, this is the etcd member name.
	ID     string           `json:"id"`   // etcd member ID, in hexadecimal
	State  MemberState      `json:"state"`
	Leader bool             `json:"leader,omitempty"`
	Error  string           `json:"error,omitempty"` // why the member does not respond; empty if it does
	// Directory is the etcd data directory on the node that answered the request. It is set for a
	// new member, because the same directory must be empty on that member's node.
	Directory string `json:"directory,omitempty"`
}

// MemberState is the membership state of a store member.
type MemberState string

// The states of a member.
const (
	MemberInvited MemberState = "invited" // The member was added but has never started.
	MemberLearner MemberState = "learner" // The member is catching up and cannot vote yet.
	MemberVoter   MemberState = "voter"
)
