package server

import (
	"context"
	"net/http"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// inviteTimeout is the timeout for an etcd membership change. etcd refuses a change for 5 s after a
// member has joined or left, and for as long as it has no quorum.
const inviteTimeout = 15 * time.Second

func (s *Server) replaceStoreMember(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), inviteTimeout)
	defer cancel()
	m, err := s.Agent.InviteStoreMember(ctx, cluster.NodeName(r.PathValue("node")))
	if err != nil {
		return err
	}
	s.callerLogger(r).InfoContext(ctx, "replacing a store member", "of", m.Node, "member", m.ID)
	return writeJSON(w, http.StatusAccepted, m)
}

func (s *Server) admitStoreMember(w http.ResponseWriter, r *http.Request) error {
	wait, err := parseWait(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), max(wait, time.Second))
	defer cancel()
	m, err := s.Agent.AdmitStoreMember(ctx, cluster.NodeName(r.PathValue("node")), r.FormValue("id"))
	if err != nil {
		return err
	}
	status := http.StatusOK
	if m.State != api.MemberVoter {
		status = http.StatusAccepted
	}
	return writeJSON(w, status, m)
}
