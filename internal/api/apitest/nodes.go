package apitest

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// Nodes returns the nodes of the snapshot plus the invited node db9.
func (c *Cluster) Nodes(context.Context) ([]api.NodeInfo, error) {
	all := []api.NodeInfo{}
	for _, n := range c.Snapshot().Settings.Nodes {
		all = append(all, api.NodeInfo{Name: n.Name, Role: n.Role, Address: "10.77.0.11", Site: n.Site, State: api.NodeMember})
	}
	return append(all, api.NodeInfo{Name: "db9", Role: cluster.DataRole, Address: "10.77.0.19", State: api.NodeInvited,
		Expires: "2026-03-02T12:00:00Z"}), nil
}

// AddNode invites any node that is not a cluster member yet.
func (c *Cluster) AddNode(_ context.Context, name cluster.NodeName, n api.AddNodeRequest, lasts time.Duration) (api.NodeInvitation, error) {
	if _, is := c.Snapshot().Settings.Node(name); is {
		return api.NodeInvitation{}, &api.Error{Status: http.StatusConflict, Message: string(name) + " is already a node of this cluster"}
	}
	made := api.NodeInvitation{Node: name, Notes: []string{"of 4 nodes, 1 may fail at the same time"}}
	if n.DryRun {
		return made, nil
	}
	if n.Cert == "" {
		return made, &api.Error{Status: http.StatusBadRequest, Message: "the request has no certificate"}
	}
	made.Invitation, made.Expires = "secret.print@10.77.0.11", time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(lasts).Format(time.RFC3339)
	if n.File {
		made.File = json.RawMessage(`{"schema":1}`)
	}
	return made, nil
}

// RemoveNode removes a node in two calls. It refuses to remove db1, and requires force for db2.
func (c *Cluster) RemoveNode(_ context.Context, n cluster.NodeName, how api.RemoveNodeOptions) (api.RemovalStatus, error) {
	state := api.RemovalStatus{Node: n, Consequences: []string{"of 3 nodes, 1 may fail at the same time"}}
	switch {
	case n == "db1":
		return state, &api.Error{Status: http.StatusConflict, Message: "db1 is the primary: move the primary role first (baton switchover)"}
	case n == "db2":
		state.Objections = []string{"no other node could take over from db1 now"}
	}
	switch {
	case how.DryRun:
		return state, nil
	case len(state.Objections) > 0 && !how.Force:
		return state, &api.Error{Status: http.StatusConflict, Message: state.Objections[0], Hint: "fix that first, or override it with --force"}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodeBeingRemoved != n {
		c.nodeBeingRemoved, state.WaitingFor = n, "stopping the node's agent"
		return state, nil
	}
	state.Removed = true
	return state, nil
}
