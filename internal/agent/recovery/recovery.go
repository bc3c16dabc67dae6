// Package recovery continues a cluster on a minority of its nodes after the operator has declared
// the others lost (`baton recover`), and fences the lost nodes when they return.
//
// A recovery starts a new generation of the cluster. The surviving nodes restart with settings that
// list the other nodes as lost, and with a store that has no cluster record. The ordinary bootstrap
// then elects a primary. Each node keeps a journal until its part is complete, so a recovery that
// has started on one node finishes on all of them, whichever process is interrupted.
//
// See docs/dev/safety.md for what keeps the old generation from accepting writes.
package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Store is the cluster's store, once this node has opened it.
type Store interface {
	auth.DocumentStore
	// LocalCopy reads the cluster record and the archive without a quorum.
	LocalCopy(ctx context.Context) (cluster.Record, store.Archive, error)
	ReadLease(ctx context.Context) (store.Entry[cluster.Lease], error)
	FormerEndpoints(ctx context.Context) ([]string, error)
	BeginGeneration(ctx context.Context, archive store.Archive, kind, name string, value []byte) error
}

// Agent is the local agent.
type Agent interface {
	// CheckRestart returns an error if the agent could not restart in place with the configuration.
	CheckRestart(ctx context.Context, next *config.Config) error
	// Restart replaces the agent in place, whatever the state of the cluster. It does not return.
	Restart()
	// Supersede makes the node fence itself, because a higher generation exists.
	Supersede(g cluster.Generation)
	// StopReplication makes the local server stop receiving and acknowledging transactions.
	StopReplication(ctx context.Context) error
	// ApplyRelayLog starts the applier of the local server, and waits until it has applied received.
	ApplyRelayLog(ctx context.Context, received gtid.Set) error
	// SetErrant reports the transactions that only the server of this superseded node has.
	SetErrant(errant gtid.Set)
	// ReportLostNodes raises the condition of an incomplete cluster. An empty detail clears it.
	ReportLostNodes(detail string)
}

// Settings gives access to the cluster settings.
type Settings interface {
	ChangeSettings(ctx context.Context, by string, q api.SettingsChangeRequest) (api.SettingsPlan, error)
	// DocumentOf returns the kind and the name under which the store holds a version.
	DocumentOf(version int) (kind, name string)
}

// PeerLink is the authenticated connection to the other agents, including those of lost nodes.
type PeerLink interface {
	Handle(path string, h peer.Handler)
	HandleIncludingLostNodes(path string, h peer.Handler)
	Call(ctx context.Context, to cluster.NodeName, path string, request, response any) error
}

// Options configures a Manager.
type Options struct {
	Config       *config.Config        // the configuration at startup
	ActiveConfig func() *config.Config // the configuration after the latest reload
	SavedEpoch   cluster.Epoch         // the newest epoch that earlier agents of this node have seen
	Agent        Agent
	Settings     Settings
	// Snapshot returns the latest state of the main loop, and false before its first iteration.
	Snapshot func() (api.Snapshot, bool)
	// JoinedStore returns an error until this node has joined the store.
	JoinedStore func() (Store, error)
	// Failpoint is called with the name of each completed step. Tests use it to kill the agent.
	Failpoint func(point string)
	Wall      func() time.Time
	Log       *slog.Logger
}

// Manager performs this node's part of a recovery, as a surviving node or as a lost one.
type Manager struct {
	opts      Options
	link      PeerLink // connection to the other agents; nil without certificates
	startedAt cluster.Instant

	lastHeartbeat sync.Map // node name to the cluster.Instant of its latest heartbeat

	mu            sync.Mutex
	journal       *journal // nil unless this node has an unfinished part
	isRestarting  bool     // the journal is for the next agent
	waitingFor    string   // what the unfinished part waits for
	superseded    notice   // zero unless a higher generation exists
	isUnsaved     bool     // superseded is not on the disk yet
	lastErrant    gtid.Set // the errant transactions according to the previous notice
	applyFailedOn string   // the server incarnation whose relay log could not be applied
	contacts      map[cluster.NodeName]contact
}

// New returns a Manager with the state that earlier agents have saved.
func New(o Options) (*Manager, error) {
	m := &Manager{opts: o, startedAt: clock.Now(), contacts: map[cluster.NodeName]contact{}}
	if err := m.loadJournal(); err != nil {
		return nil, err
	}
	return m, m.loadSuperseded()
}

// The agent-to-agent request paths of a recovery.
const (
	inspectPath = "recovery/inspect"
	beginPath   = "recovery/begin"
	noticePath  = "recovery/notice"
	readmitPath = "recovery/readmit"
)

// AttachPeerLink registers the peer handlers, and lets the Manager call the other agents. It must be
// called before the link or the API is served.
func (m *Manager) AttachPeerLink(link PeerLink) {
	m.link = link
	link.Handle(inspectPath, peer.JSONHandler(func(ctx context.Context, _ cluster.NodeName, s config.Shared) (inspection, error) {
		return m.inspect(ctx, s), nil
	}))
	link.Handle(beginPath, peer.JSONHandler(m.handleBegin))
	// If two sides were recovered, each lists the other as lost.
	link.HandleIncludingLostNodes(readmitPath, peer.JSONHandler(m.handleReadmit))
	link.HandleIncludingLostNodes(noticePath, peer.JSONHandler(m.handleNotice))
}

// RecordHeartbeat records that another node's agent was alive at the given instant.
func (m *Manager) RecordHeartbeat(from cluster.NodeName, at cluster.Instant) {
	m.lastHeartbeat.Store(from, at)
}

// generation returns the generation to which this node belongs. A node that joined a recovered
// cluster may know it only from the cluster record.
func (m *Manager) generation() cluster.Generation {
	g := max(m.opts.ActiveConfig().Shared.Recovery.Generation, m.opts.SavedEpoch.Generation())
	if snap, _ := m.opts.Snapshot(); snap.Record.Reason != cluster.Superseded && !m.opts.Config.Store.IsExternal() {
		g = max(g, snap.Record.Epoch.Generation()) // a lost node can read the new record in an external store
	}
	return g
}

func newConflictError(hint, format string, args ...any) error {
	return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf(format, args...), Hint: hint}
}

func namesOf(nodes []config.Node) (names []cluster.NodeName) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}
