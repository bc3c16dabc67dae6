// Package membership adds nodes to a running cluster and removes them. It manages invitations, the
// members of the embedded store, and the database accounts of the nodes.
package membership

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Store is the cluster's store, once this node has joined it.
type Store interface {
	Status(ctx context.Context) (store.Status, error)
	DeleteNodeState(ctx context.Context, n cluster.NodeName) error
	DeleteDocument(ctx context.Context, kind, name string) error
	// EmbeddedMember returns this node's member of the store, or nil if the store is external.
	EmbeddedMember() StoreMember
}

// StoreMember is this node's member of the embedded store. The other members are managed through it.
type StoreMember interface {
	Ping(ctx context.Context, n cluster.NodeName) error
	Invite(ctx context.Context, n cluster.NodeName) (id uint64, err error)
	PromoteMember(ctx context.Context, n cluster.NodeName, id uint64) error
	RemoveMember(ctx context.Context, n cluster.NodeName) error
}

// Settings gives access to the cluster settings, which contain the list of nodes.
type Settings interface {
	// LatestVersion returns the number of the newest stored version of the cluster settings, or 0
	// if there is none.
	LatestVersion(ctx context.Context) (int, error)
	// ChangeNodes stores a new version of the cluster settings with the given nodes. The skipped
	// nodes do not validate that version.
	ChangeNodes(ctx context.Context, by, why string, nodes []config.Node, skipped []cluster.NodeName) error
}

// Agent is what the removal of a node needs from the local agent.
type Agent interface {
	// Submit writes a request to the store.
	Submit(ctx context.Context, q cluster.Request) error
	// Primary returns the primary according to the cluster record that the agent currently acts on.
	Primary(ctx context.Context) (cluster.NodeName, error)
	IsStoreUnreachable(ctx context.Context) (bool, error)
	// PingPeer sends another agent a request that changes nothing.
	PingPeer(ctx context.Context, n cluster.NodeName) error
	// StopReplication makes the local server stop receiving and acknowledging transactions.
	StopReplication(ctx context.Context) error
	// Stop makes the agent exit with the given error.
	Stop(cause error)
}

// PeerLink is the authenticated connection to the other agents.
type PeerLink interface {
	Handle(path string, h peer.Handler)
	HandleJoiningHost(path string, h func(ctx context.Context, from string, request []byte) (any, error))
	Call(ctx context.Context, to cluster.NodeName, path string, request, response any) error
}

// Options configures a Manager.
type Options struct {
	Config       *config.Config        // the configuration at startup
	ActiveConfig func() *config.Config // the configuration after the latest reload
	Build        string                // version of this agent
	Agent        Agent
	Settings     Settings
	LostNodes    LostNodes
	// Snapshot returns the latest state of the main loop, and false before its first iteration.
	Snapshot func() (api.Snapshot, bool)
	// JoinedStore returns an error until this node has joined the store.
	JoinedStore func() (Store, error)
	Notes       auth.DocumentStore // storage for invitations and the audit log
	Wall        func() time.Time
	Log         *slog.Logger
}

// Manager implements the methods of server.Agent that list, add and remove nodes and store members.
type Manager struct {
	opts         Options
	link         PeerLink      // connection to the other agents; nil without certificates
	identity     *pki.Identity // this node's TLS identity towards the other agents
	pendingJoins pendingJoins
}

// New returns a Manager that has no link to the other agents yet.
func New(o Options) *Manager { return &Manager{opts: o} }

// AttachPeerLink registers the peer handlers, and lets the Manager call the other agents. It must be
// called before the link or the API is served.
func (m *Manager) AttachPeerLink(link PeerLink, identity *pki.Identity) {
	m.link, m.identity = link, identity
	m.registerJoinHandlers(link)
	m.registerResetHandler(link)
	m.registerRemovalHandlers(link)
}

func newAPIError(status int, hint, format string, args ...any) error {
	return &api.Error{Status: status, Message: fmt.Sprintf(format, args...), Hint: hint}
}
