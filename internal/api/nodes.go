package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// NewNode is the body of POST /v1/nodes/{node}: a node that is to be let into the cluster.
type NewNode struct {
	Address string       `json:"address"`
	Role    cluster.Role `json:"role,omitempty"` // empty: data
	Site    string       `json:"site,omitempty"`
	Prefer  int          `json:"prefer,omitempty"`
	Never   bool         `json:"never,omitempty"`
	// Cert and Key are what the cluster's authority has made for it, both PEM.
	Cert string `json:"cert"`
	Key  string `json:"key"`
	// Lasts is for how long the invitation is good, such as 24h.
	Lasts string `json:"lasts,omitempty"`
	// File wants everything that the new host needs in the answer.
	File bool `json:"file,omitempty"`
	// DryRun only looks whether it may be added, and needs no certificate.
	DryRun bool `json:"dry_run,omitempty"`
}

// InvitedNode is a node that may join. Nobody can see its invitation again.
type InvitedNode struct {
	Node cluster.NodeName `json:"node"`
	// Invitation is what `baton join` takes on the new host.
	Invitation string `json:"invitation,omitempty"`
	Expires    string `json:"expires,omitempty"`
	// Notes are what a person should know, and what is left to them.
	Notes []string `json:"notes,omitempty"`
	// File is what `baton join FILE` takes, where it was asked for.
	File json.RawMessage `json:"file,omitempty"`
}

// LeavingNode is how far the removal of a node has come.
type LeavingNode struct {
	Node cluster.NodeName `json:"node"`
	// Removed is set once nobody counts on it any more.
	Removed bool `json:"removed"`
	// Waits is what has to happen before it goes on, in words.
	Waits string `json:"waits,omitempty"`
	// Means is what the cluster is like without it, and what stands against it unless a
	// person insists.
	Means   []string `json:"means,omitempty"`
	Against []string `json:"against,omitempty"`
	// Notes are what is left to a person.
	Notes []string `json:"notes,omitempty"`
}

// NodeInfo is a node of the cluster, or one that may join it.
type NodeInfo struct {
	Name    cluster.NodeName `json:"name"`
	Role    cluster.Role     `json:"role"`
	Address string           `json:"address"`
	Site    string           `json:"site,omitempty"`
	State   NodeState        `json:"state"`
	Expires string           `json:"expires,omitempty"` // of its invitation
}

// NodeState says whether a node belongs to the cluster.
type NodeState string

// The states of a node.
const (
	NodeInvited NodeState = "invited" // its host has not run `baton join` yet
	NodeJoining NodeState = "joining" // it has begun to
	NodeMember  NodeState = "member"
)

// Removal is how a node is to be removed.
type Removal struct {
	Force  bool // although something stands against it
	DryRun bool
}

// maxNewNode is how long the body with a certificate may be.
const maxNewNode = maxBody

func (s *Server) addNode(w http.ResponseWriter, r *http.Request) error {
	var asked NewNode
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxNewNode))
	d.DisallowUnknownFields()
	if err := d.Decode(&asked); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Mend: `send for example {"address": "10.0.0.14", "dry_run": true}`}
	}
	lasts := 24 * time.Hour
	if asked.Lasts != "" {
		var err error
		if lasts, err = time.ParseDuration(asked.Lasts); err != nil || lasts <= 0 {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is no length of time", asked.Lasts),
				Mend: "write it as 24h, or leave it out"}
		}
	}
	n := cluster.NodeName(r.PathValue("node"))
	add := func() (InvitedNode, error) { return s.Agent.AddNode(r.Context(), n, asked, lasts) }
	return noted(s, w, r, "invite the node "+string(n)+" at "+asked.Address, !asked.DryRun, add)
}

// noted answers with what came of something, and has it among the actions if it is one.
func noted[T any](s *Server, w http.ResponseWriter, r *http.Request, what string, acts bool, do func() (T, error)) error {
	var a auth.Action
	if acts {
		a = s.begin(r, auth.Action{What: what})
	}
	done, err := do()
	if acts {
		s.end(r.Context(), a, err)
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, done)
}

// removeNode is called again and again until the node is removed. Only the first time is an
// action of a person.
func (s *Server) removeNode(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	var yes [3]bool
	for i, name := range []string{"force", "dry_run", "again"} {
		var err error
		if text := q.Get(name); text != "" {
			yes[i], err = strconv.ParseBool(text)
		}
		if err != nil {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%s=%s is neither true nor false", name, q.Get(name))}
		}
	}
	n, how := cluster.NodeName(r.PathValue("node")), Removal{Force: yes[0], DryRun: yes[1]}
	what := "remove the node " + string(n)
	if how.Force {
		what += " by force"
	}
	return noted(s, w, r, what, !how.DryRun && !yes[2], func() (LeavingNode, error) { return s.Agent.RemoveNode(r.Context(), n, how) })
}

// Nodes lists the nodes, and those that may join.
func (c *Client) Nodes(ctx context.Context) ([]NodeInfo, error) {
	return get[[]NodeInfo](ctx, c, "/v1/nodes")
}

// AddNode has a node let in.
func (c *Client) AddNode(ctx context.Context, name cluster.NodeName, n NewNode) (InvitedNode, error) {
	return post[InvitedNode](ctx, c, "/v1/nodes/"+url.PathEscape(string(name)), n)
}

// RemoveNode takes the next steps of a removal. again says that it was begun already.
func (c *Client) RemoveNode(ctx context.Context, name cluster.NodeName, how Removal, again bool) (LeavingNode, error) {
	q := url.Values{"force": {strconv.FormatBool(how.Force)}, "dry_run": {strconv.FormatBool(how.DryRun)},
		"again": {strconv.FormatBool(again)}}
	return answer[LeavingNode](ctx, c, http.MethodDelete, "/v1/nodes/"+url.PathEscape(string(name))+"?"+q.Encode(), nil)
}
