package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// StoreMember is a member of the store.
type StoreMember struct {
	Node   cluster.NodeName `json:"node"` // for an external store, the etcd member name
	ID     string           `json:"id"`   // etcd member ID, in hexadecimal
	State  MemberState      `json:"state"`
	Leader bool             `json:"leader,omitempty"`
	Error  string           `json:"error,omitempty"` // why the member does not respond; empty if it does
	// Directory is the member data directory of the responding node. It is set for a new member,
	// whose own node must have an empty data directory.
	Directory string `json:"directory,omitempty"`
}

// MemberState is the membership state of a store member.
type MemberState string

// The states of a member.
const (
	MemberInvited MemberState = "invited" // added but never started
	MemberLearner MemberState = "learner" // catching up, cannot vote yet
	MemberVoter   MemberState = "voter"
)

// inviteTimeout limits a membership change. etcd refuses the change for 5 s after a member has
// joined or left, and indefinitely without a quorum.
const inviteTimeout = 15 * time.Second

func (s *Server) replaceMember(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), inviteTimeout)
	defer cancel()
	m, err := s.Agent.InviteMember(ctx, cluster.NodeName(r.PathValue("node")))
	if err != nil {
		return err
	}
	s.callerLogger(r).InfoContext(ctx, "replacing a store member", "of", m.Node, "member", m.ID)
	return writeJSON(w, http.StatusAccepted, m)
}

func (s *Server) admitMember(w http.ResponseWriter, r *http.Request) error {
	wait, err := parseWait(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), max(wait, time.Second))
	defer cancel()
	m, err := s.Agent.AdmitMember(ctx, cluster.NodeName(r.PathValue("node")), r.FormValue("id"))
	if err != nil {
		return err
	}
	status := http.StatusOK
	if m.State != MemberVoter {
		status = http.StatusAccepted
	}
	return writeJSON(w, status, m)
}

// StoreMembers lists the members of the store.
func (c *Client) StoreMembers(ctx context.Context) ([]StoreMember, error) {
	return get[[]StoreMember](ctx, c, "/v1/store/members")
}

// ReplaceMember permanently removes a node's store member and returns the new member that is
// invited in its place.
func (c *Client) ReplaceMember(ctx context.Context, n cluster.NodeName) (StoreMember, error) {
	return post[StoreMember](ctx, c, "/v1/store/members/"+url.PathEscape(string(n))+"/replace", nil)
}

// AwaitMember waits until a new member is a voter. If ctx ends first, it returns the member's last
// known state and the error.
func (c *Client) AwaitMember(ctx context.Context, m StoreMember) (StoreMember, error) {
	q := url.Values{"id": {m.ID}, "wait": {maxWait.String()}}
	path := "/v1/store/members/" + url.PathEscape(string(m.Node)) + "/admit?" + q.Encode()
	for {
		now, err := post[StoreMember](ctx, c, path, nil)
		if err != nil {
			return m, err
		}
		if m = now; m.State == MemberVoter {
			return m, nil
		}
	}
}
