package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Verifier controls the data comparison of any data node. If the node's agent does not respond, the
// result says so.
type Verifier interface {
	Start(ctx context.Context, n cluster.NodeName, q api.VerificationRequest) api.NodeVerification
	Latest(ctx context.Context, n cluster.NodeName, trigger api.VerificationTrigger) api.NodeVerification
	Cancel(ctx context.Context, n cluster.NodeName) api.NodeVerification
}

func (s *Server) startVerification(w http.ResponseWriter, r *http.Request) error {
	var q api.VerificationRequest
	if err := decodeBody(w, r, api.MaxBody, &q, `{"nodes": ["db2"], "scope": {"tables": ["shop.orders"]}}`); err != nil {
		return err
	}
	snap, _ := s.Live.Snapshot()
	switch {
	case q.Resume && q.Scope.Quick:
		return &api.Error{Status: http.StatusBadRequest, Message: "a quick comparison cannot be resumed", Hint: "omit one of the two options"}
	case slices.Contains(q.Scope.Tables, "") || slices.Contains(q.Scope.Exclude, ""):
		return &api.Error{Status: http.StatusBadRequest, Message: "a table pattern is empty", Hint: "use SCHEMA or SCHEMA.TABLE"}
	case snap.Record.HasPrimary() && slices.Contains(q.Nodes, snap.Record.Primary):
		return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%s is the primary", snap.Record.Primary),
			Hint: "name the replicas to compare with it, or no node"}
	}
	return s.serveVerification(w, r, q.Nodes, func(n cluster.NodeName) api.NodeVerification { return s.Verifier.Start(r.Context(), n, q) })
}

func (s *Server) getVerification(w http.ResponseWriter, r *http.Request) error {
	trigger := api.VerificationTrigger(r.URL.Query().Get("trigger"))
	return s.serveVerification(w, r, nodesInQuery(r), func(n cluster.NodeName) api.NodeVerification { return s.Verifier.Latest(r.Context(), n, trigger) })
}

func (s *Server) cancelVerification(w http.ResponseWriter, r *http.Request) error {
	return s.serveVerification(w, r, nodesInQuery(r), func(n cluster.NodeName) api.NodeVerification { return s.Verifier.Cancel(r.Context(), n) })
}

var verifiedNodeParameter = QueryParameter{"node", "only this node; can be repeated"}

func nodesInQuery(r *http.Request) (nodes []cluster.NodeName) {
	for _, n := range r.URL.Query()[verifiedNodeParameter.Name] {
		nodes = append(nodes, cluster.NodeName(n))
	}
	return nodes
}

// serveVerification calls the named nodes concurrently, or else all replicas, and writes their results.
func (s *Server) serveVerification(w http.ResponseWriter, r *http.Request, named []cluster.NodeName, call func(cluster.NodeName) api.NodeVerification) error {
	snap, ok := s.Live.Snapshot()
	if !ok || s.Verifier == nil {
		return &api.Error{Status: http.StatusServiceUnavailable, Message: "this node does not know the primary yet", Hint: "try again in a moment"}
	}
	nodes := snap.Settings.DataNodes()
	for _, n := range named {
		if !slices.Contains(nodes, n) {
			return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not a data node of cluster %s", n, snap.Settings.Cluster),
				Hint: "name one of " + api.JoinNames(nodes)}
		}
	}
	nodes = slices.DeleteFunc(nodes, func(n cluster.NodeName) bool {
		if len(named) > 0 {
			return !slices.Contains(named, n)
		}
		f := snap.Facts[n].Value
		// A primary keeps the differences that were found while it was a replica.
		hasResult := r.Method == http.MethodGet && f.DescribeDataDifference() != ""
		return snap.Record.PrimaryToCompareWith(f) == n && !hasResult
	})

	results := make([]api.NodeVerification, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { results[i] = call(n) })
	}
	wg.Wait()
	v := api.NewVerification(results)
	if !auth.PrincipalFromContext(r.Context()).Role.Allows(auth.Operator) {
		v = v.WithoutKeys()
	}
	return writeJSON(w, http.StatusOK, v)
}
