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

// AddNodeRequest is the body of POST /v1/nodes/{node}. It describes a node to add to the cluster.
type AddNodeRequest struct {
	Address string       `json:"address"`
	Role    cluster.Role `json:"role,omitempty"` // empty: data
	Site    string       `json:"site,omitempty"`
	Prefer  int          `json:"prefer,omitempty"`
	Never   bool         `json:"never,omitempty"`
	// Cert and Key are the node's certificate and key in PEM format, issued by the cluster's CA.
	Cert string `json:"cert"`
	Key  string `json:"key"`
	// ValidFor is the lifetime of the invitation, such as 24h.
	ValidFor string `json:"lasts,omitempty"`
	// File requests that the response includes everything that the new host needs.
	File bool `json:"file,omitempty"`
	// DryRun only checks whether the node may be added. It needs no certificate.
	DryRun bool `json:"dry_run,omitempty"`
}

// NodeInvitation is the response to an AddNodeRequest. The invitation cannot be retrieved again
// later.
type NodeInvitation struct {
	Node cluster.NodeName `json:"node"`
	// Invitation is the argument for `baton join` on the new host.
	Invitation string `json:"invitation,omitempty"`
	Expires    string `json:"expires,omitempty"`
	// Notes are information and remaining tasks for the operator.
	Notes []string `json:"notes,omitempty"`
	// File is the content for `baton join FILE`. It is set only if it was requested.
	File json.RawMessage `json:"file,omitempty"`
}

// RemovalStatus is the progress of a node's removal.
type RemovalStatus struct {
	Node cluster.NodeName `json:"node"`
	// Removed is true once the cluster no longer depends on the node.
	Removed bool `json:"removed"`
	// WaitingFor describes what must happen before the removal continues.
	WaitingFor string `json:"waits,omitempty"`
	// Consequences describes the cluster without the node. Objections lists the reasons that block
	// the removal unless it is forced.
	Consequences []string `json:"means,omitempty"`
	Objections   []string `json:"against,omitempty"`
	// Notes are the remaining tasks for the operator.
	Notes []string `json:"notes,omitempty"`
}

// NodeInfo describes a cluster node or an invited node.
type NodeInfo struct {
	Name    cluster.NodeName `json:"name"`
	Role    cluster.Role     `json:"role"`
	Address string           `json:"address"`
	Site    string           `json:"site,omitempty"`
	State   NodeState        `json:"state"`
	Expires string           `json:"expires,omitempty"` // expiry time of the invitation
}

// NodeState says whether a node belongs to the cluster.
type NodeState string

// The states of a node.
const (
	NodeInvited NodeState = "invited" // its host has not run `baton join` yet
	NodeJoining NodeState = "joining" // `baton join` has started
	NodeMember  NodeState = "member"
)

// RemoveNodeOptions are the options for removing a node.
type RemoveNodeOptions struct {
	Force  bool // remove the node despite objections
	DryRun bool
}

// maxAddNodeBody is the maximum size of an AddNodeRequest, including its certificate.
const maxAddNodeBody = maxBody

func (s *Server) addNode(w http.ResponseWriter, r *http.Request) error {
	var req AddNodeRequest
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAddNodeBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&req); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Hint: `send for example {"address": "10.0.0.14", "dry_run": true}`}
	}
	validFor := 24 * time.Hour
	if req.ValidFor != "" {
		var err error
		if validFor, err = time.ParseDuration(req.ValidFor); err != nil || validFor <= 0 {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("invalid duration %q", req.ValidFor),
				Hint: "use a value such as 24h, or omit it"}
		}
	}
	n := cluster.NodeName(r.PathValue("node"))
	add := func() (NodeInvitation, error) { return s.Agent.AddNode(r.Context(), n, req, validFor) }
	return runAudited(s, w, r, "invite the node "+string(n)+" at "+req.Address, !req.DryRun, add)
}

// runAudited runs do and responds with its result. If audit is true, it also records the action in
// the audit log.
func runAudited[T any](s *Server, w http.ResponseWriter, r *http.Request, what string, audit bool, do func() (T, error)) error {
	var a auth.Action
	if audit {
		a = s.beginAction(r, auth.Action{What: what})
	}
	done, err := do()
	if audit {
		s.endAction(r.Context(), a, err)
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, done)
}

// removeNode handles one step of a node's removal. The client repeats the call until the node is
// removed, so only the first call goes to the audit log.
func (s *Server) removeNode(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	var flags [3]bool
	for i, name := range []string{"force", "dry_run", "again"} {
		var err error
		if text := q.Get(name); text != "" {
			flags[i], err = strconv.ParseBool(text)
		}
		if err != nil {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%s=%s is neither true nor false", name, q.Get(name))}
		}
	}
	n, how := cluster.NodeName(r.PathValue("node")), RemoveNodeOptions{Force: flags[0], DryRun: flags[1]}
	what := "remove the node " + string(n)
	if how.Force {
		what += " with force"
	}
	return runAudited(s, w, r, what, !how.DryRun && !flags[2], func() (RemovalStatus, error) { return s.Agent.RemoveNode(r.Context(), n, how) })
}

// Nodes lists the cluster's nodes and the invited nodes.
func (c *Client) Nodes(ctx context.Context) ([]NodeInfo, error) {
	return get[[]NodeInfo](ctx, c, "/v1/nodes")
}

// AddNode invites a new node to the cluster.
func (c *Client) AddNode(ctx context.Context, name cluster.NodeName, n AddNodeRequest) (NodeInvitation, error) {
	return post[NodeInvitation](ctx, c, "/v1/nodes/"+url.PathEscape(string(name)), n)
}

// RemoveNode performs the next steps of a node's removal. again is true if the removal has already
// started.
func (c *Client) RemoveNode(ctx context.Context, name cluster.NodeName, how RemoveNodeOptions, again bool) (RemovalStatus, error) {
	q := url.Values{"force": {strconv.FormatBool(how.Force)}, "dry_run": {strconv.FormatBool(how.DryRun)},
		"again": {strconv.FormatBool(again)}}
	return requestJSON[RemovalStatus](ctx, c, http.MethodDelete, "/v1/nodes/"+url.PathEscape(string(name))+"?"+q.Encode(), nil)
}
