// Package recovery continues a cluster on a minority of its nodes after the operator has declared
// the others lost (`baton recover`). It also fences the lost nodes when they return.
//
// Each recovery increases the cluster's generation number. The surviving nodes restart with
// settings that list the other nodes as lost, and with a store that has no cluster record. They
// then elect a primary as a new cluster would. Each node records its progress in a journal file. So
// a recovery that has started on one node finishes on all of them, even if a process is
// interrupted, unless a lost node responds before a surviving node serves clients.
//
// A node is superseded once it learns that the cluster was recovered without it. See
// docs/dev/safety.md for what keeps the lost nodes from accepting writes.
package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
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

// Store is the etcd cluster that holds Baton's shared state. It is available once this node has
// opened it.
type Store interface {
	auth.DocumentStore
	// LocalCopy reads the cluster record and the data that a recovery keeps (store.Archive). It
	// works even if the store has no quorum.
	LocalCopy(ctx context.Context) (cluster.Record, store.Archive, error)
	ReadLease(ctx context.Context) (store.Entry[cluster.Lease], error)
	FormerEndpoints(ctx context.Context) ([]string, error)
	BeginGeneration(ctx context.Context, archive store.Archive, kind, name string, value []byte) error
}

// Agent holds the methods of the local agent that a recovery needs.
type Agent interface {
	// CheckRestart returns an error if the agent could not restart in place with the configuration
	// next.
	CheckRestart(ctx context.Context, next *config.Config) error
	// RestartInPlace replaces the agent's process with a new agent, whatever the state of the
	// cluster. It does not return.
	RestartInPlace()
	// ForgetGeneration removes the epochs of the cancelled generation g from the agent's saved state,
	// and restores the epoch from before. The main loop must not be running.
	ForgetGeneration(g cluster.Generation, before cluster.Epoch) error
	// Supersede makes the node fence itself, because the cluster was recovered without it. g is the
	// generation number of the recovered cluster.
	Supersede(g cluster.Generation)
	// StopReplication makes the local server stop receiving and acknowledging transactions.
	StopReplication(ctx context.Context) error
	// ReportErrantTransactions reports the transactions that this lost node's server has and the
	// recovered cluster lacks.
	ReportErrantTransactions(errant gtid.Set)
	// ReportLostNodes shows a warning that nodes are still lost, or settings still relaxed, after a
	// recovery. An empty detail clears the warning. errant holds their errant transactions.
	ReportLostNodes(detail string, errant map[cluster.NodeName]gtid.Set)
}

// Settings gives access to the cluster settings.
type Settings interface {
	ChangeSettings(ctx context.Context, by string, q api.SettingsChangeRequest) (api.SettingsPlan, error)
	// StoreKeyOfVersion returns the kind and the name of the store entry that holds a version of the
	// settings.
	StoreKeyOfVersion(version int) (kind, name string)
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
	SavedEpoch   cluster.Epoch         // the newest epoch that this node had seen before the agent started
	BootID       string
	Agent        Agent
	Settings     Settings
	// Snapshot returns the latest state of the agent's main loop. The second result is false before
	// the loop's first iteration.
	Snapshot func() (api.Snapshot, bool)
	// LastServed returns when a primary last reported that it served, or the zero time.
	LastServed func() time.Time
	// JoinedStore returns the store, or an error if this node has not joined the store yet.
	JoinedStore func() (Store, error)
	// Failpoint is called with the name of each completed step. Tests use it to kill the agent.
	Failpoint func(point string)
	Wall      func() time.Time
	Clock     clock.Clock
	Log       *slog.Logger
}

// Manager performs this node's part of a recovery, as a surviving node or as a lost one.
type Manager struct {
	opts      Options
	link      PeerLink // connection to the other agents; nil without certificates
	startedAt cluster.Instant

	lastHeartbeat   sync.Map    // maps a node name to the cluster.Instant of its latest heartbeat
	mayMissRecovery atomic.Bool // see node.Node.MayMissRecovery

	mu             sync.Mutex
	journal        *journal         // nil unless this node's part of a recovery is unfinished
	isRestarting   bool             // the agent is about to restart; the new agent completes the journal
	isOpeningStore bool             // the agent has passed LeaveOldStore
	cancelledAt    string           // when the latest cancelled recovery was started, which identifies it
	waitingFor     string           // what the unfinished recovery is waiting for
	superseded     generationNotice // announces the recovery that left this node out; zero if none
	isUnsaved      bool             // the field superseded has not been saved to disk yet
	lastErrant     gtid.Set         // the errant transactions found by the previous comparison
	contacts       map[cluster.NodeName]lostNodeStatus
	errantOf       map[cluster.NodeName]gtid.Set // as last reported by each lost node
}

// New returns a Manager, and loads the recovery state that was saved on this node's disk.
func New(o Options) (*Manager, error) {
	m := &Manager{opts: o, startedAt: o.Clock.Now(), contacts: map[cluster.NodeName]lostNodeStatus{}, errantOf: map[cluster.NodeName]gtid.Set{}}
	if err := m.loadJournal(); err != nil {
		return nil, err
	}
	return m, m.loadSupersededState()
}

// The agent-to-agent request paths of a recovery.
const (
	inspectPath  = "recovery/inspect"
	beginPath    = "recovery/begin"
	decisionPath = "recovery/decision"
	noticePath   = "recovery/notice"
	readmitPath  = "recovery/readmit"
)

// AttachPeerLink registers the handlers for requests from other agents, and lets the Manager call
// those agents. Call it before the agent starts to serve requests on link or on the API.
func (m *Manager) AttachPeerLink(link PeerLink) {
	m.link = link
	link.Handle(inspectPath, peer.JSONHandler(func(ctx context.Context, _ cluster.NodeName, s config.Shared) (survivorReport, error) {
		return m.inspectLocalNode(ctx, s), nil
	}))
	link.Handle(beginPath, peer.JSONHandler(m.handleBeginRequest))
	link.Handle(decisionPath, peer.JSONHandler(m.handleDecision))
	// Accept these requests from lost nodes too: if two parts of a cluster were recovered
	// separately, each part lists the other as lost.
	link.HandleIncludingLostNodes(readmitPath, peer.JSONHandler(m.handleReadmit))
	link.HandleIncludingLostNodes(noticePath, peer.JSONHandler(m.handleRecoveryNotice))
}

// RecordHeartbeat records that another node's agent was alive at the given instant.
func (m *Manager) RecordHeartbeat(from cluster.NodeName, at cluster.Instant) {
	m.lastHeartbeat.Store(from, at)
}

// currentGeneration returns this node's generation number, which each recovery increases. A node that
// joined a recovered cluster may know the number only from the cluster record.
func (m *Manager) currentGeneration() cluster.Generation {
	g := max(m.opts.ActiveConfig().Shared.Recovery.Generation, m.opts.SavedEpoch.Generation())
	if snap, _ := m.opts.Snapshot(); snap.Record.Reason != cluster.Superseded && !m.opts.Config.Store.IsExternal() {
		g = max(g, snap.Record.Epoch.Generation()) // not with an external store, where even a lost node can read the new record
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
