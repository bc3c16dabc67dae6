package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

// memberStatusTimeout limits the status request to all store members, because a lost host never
// responds.
const memberStatusTimeout = 2 * time.Second

// StoreMembers implements api.Agent.
func (a *Agent) StoreMembers(ctx context.Context) ([]api.StoreMember, error) {
	s, err := a.joinedStore()
	if err != nil {
		return nil, errStoreUnavailable(err)
	}
	ctx, cancel := context.WithTimeout(ctx, memberStatusTimeout)
	defer cancel()
	status, err := s.etcd.Status(ctx)
	if err != nil {
		return nil, errStoreUnavailable(err)
	}
	all := []api.StoreMember{}
	for _, m := range status.Members {
		row := api.StoreMember{Node: a.nodeOfMember(m), ID: strconv.FormatUint(m.ID, 16), State: memberStateOf(m),
			Leader: m.Name != "" && m.Name == status.Leader}
		if m.Err != nil {
			row.Error = m.Err.Error()
		}
		all = append(all, row)
	}

	slices.SortFunc(all, func(x, y api.StoreMember) int { return strings.Compare(string(x.Node), string(y.Node)) })
	return all, nil
}

// nodeOfMember returns the node that a store member belongs to. A member that has never started has
// no name yet.
func (a *Agent) nodeOfMember(m store.Member) cluster.NodeName {
	if m.Name != "" || a.Config.Store.External() {
		return cluster.NodeName(m.Name)
	}
	for _, n := range a.Config.Nodes {
		if slices.Contains(m.PeerURLs, "https://"+a.Config.StorePeerAddress(n).String()) {
			return n.Name
		}
	}
	return ""
}

func memberStateOf(m store.Member) api.MemberState {
	switch {
	case m.Name == "":
		return api.MemberInvited
	case m.Learner:
		return api.MemberLearner
	}
	return api.MemberVoter
}

// InviteMember implements api.Agent.
func (a *Agent) InviteMember(ctx context.Context, n cluster.NodeName) (api.StoreMember, error) {
	m, err := a.ownMember()
	if err != nil {
		return api.StoreMember{}, err
	}
	if !a.isMemberResponding(ctx, n) {
		a.resetStoreConnsOnAllNodes(ctx, n)
	}
	id, err := m.Invite(ctx, n)
	if err != nil {
		return api.StoreMember{}, a.memberError(err)
	}
	return a.describeNewMember(ctx, n, id), nil
}

// isMemberResponding reports whether a node's store member responds. A responding member is never
// removed.
func (a *Agent) isMemberResponding(ctx context.Context, n cluster.NodeName) bool {
	s, err := a.joinedStore()
	return err == nil && s.member != nil && s.member.Ping(ctx, n) == nil
}

// AdmitMember implements api.Agent.
func (a *Agent) AdmitMember(ctx context.Context, n cluster.NodeName, id string) (api.StoreMember, error) {
	m, err := a.ownMember()
	if err != nil {
		return api.StoreMember{}, err
	}
	number, err := strconv.ParseUint(id, 16, 64)
	if err != nil {
		return api.StoreMember{}, &api.Error{Status: http.StatusBadRequest,
			Message: fmt.Sprintf("%q is not a valid member ID", id), Hint: "use the ID that was returned when the member was invited"}
	}
	err = m.PromoteMember(ctx, n, number)
	switch {
	case err == nil:
		return api.StoreMember{Node: n, ID: id, State: api.MemberVoter}, nil
	case ctx.Err() != nil && !errors.Is(err, embed.ErrNotInvited):
		return a.describeNewMember(context.WithoutCancel(ctx), n, number), nil
	}
	return api.StoreMember{}, a.memberError(err)
}

// describeNewMember returns the current state of a new, non-voting store member.
func (a *Agent) describeNewMember(ctx context.Context, n cluster.NodeName, id uint64) api.StoreMember {
	m := api.StoreMember{Node: n, ID: strconv.FormatUint(id, 16), State: api.MemberInvited}
	all, _ := a.StoreMembers(ctx) // on error, report the member as invited
	for _, listed := range all {
		if listed.ID == m.ID {
			m = listed
		}
	}
	m.Directory = a.Config.StoreDir()
	return m
}

// ownMember returns this node's member of the embedded store.
func (a *Agent) ownMember() (*embed.Member, error) {
	s, err := a.joinedStore()
	switch {
	case err != nil:
		return nil, errStoreUnavailable(err)
	case s.member == nil:
		return nil, &api.Error{Status: http.StatusConflict, Message: "the store is an external etcd (store.endpoints)",
			Hint: "replace its member there: etcdctl member remove, member add"}
	}
	return s.member, nil
}

// memberError converts a membership error to an API error. It distinguishes operator mistakes from
// an unavailable store.
func (a *Agent) memberError(err error) error {
	switch {
	case errors.Is(err, embed.ErrNoSuchNode):
		var names []string
		for _, n := range a.Config.Nodes {
			names = append(names, string(n.Name))
		}
		return &api.Error{Status: http.StatusBadRequest, Message: err.Error(),
			Hint: "use one of " + strings.Join(names, ", ")}
	case errors.Is(err, embed.ErrRunning), errors.Is(err, embed.ErrNotInvited):
		return &api.Error{Status: http.StatusConflict, Message: err.Error()}
	}
	return errStoreUnavailable(err)
}

func errStoreUnavailable(err error) error {
	return &api.Error{Status: http.StatusServiceUnavailable, Message: err.Error(),
		Hint: "a majority of the store's members must be up for this: see `baton store member list`"}
}
