package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/netcheck"
	"github.com/baton-db/baton/internal/agent/readervip"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// hostComponents are the components of an agent that access its host.
type hostComponents struct {
	isWitness   bool
	observeOnly bool // observe mode: the host is never changed
	lockFile    *os.File
	workload    workload       // nil on a witness
	executor    *executor.Host // nil on a witness

	kernel         cluster.Kernel
	gateSupportErr error // why the kernel does not support the firewall gate; nil if it does
	// discoveredPorts holds all client ports that the server has reported. Before the server has
	// reported any, it holds the ports found in the existing firewall rules. It is nil while no
	// ports are known.
	discoveredPorts atomic.Pointer[[]uint16]

	gate       Gate
	fenceMu    sync.Mutex
	fence      *fence.Gate // nftables rules; nil without nftables or until first needed
	vip        ExpiringVIPSet
	writerVIPs *vip.Set // nil if no writer VIPs are configured
	// stopAgent stops the agent with the given cause.
	stopAgent      context.CancelCauseFunc
	renewer        *leaseRenewer                      // the main loop's lease renewer
	clusterState   atomic.Pointer[sharedClusterState] // owned by the main loop; nil until the store is joined
	endpoints      *endpointmgr.Manager               // proxies and DNS names to update; empty in observe mode
	clientLedger   *clientconn.ConnectionTracker      // nil if client connections are not tracked
	clientTakeover *clientconn.StaleConnResetter      // resets the old primary's clients; nil without clientLedger or in observe mode

	linkProber  *vip.LinkProber       // nil if no VIPs are configured
	vipVerifier *netcheck.VIPVerifier // nil if other nodes do not check this node's VIPs

	readerVIPHolder *readervip.Holder // nil on a witness, in observe mode, and without reader VIPs
	readerVIPs      *vip.Set

	realtime realtime.Permissions
}

// workload is what a data node runs for its clients: a database server (databaseHost) or a service
// (serviceHost). Everything else on the host is the same for both.
type workload interface {
	// initClientGate sets up and returns the firewall gate, which blocks or admits the clients of the
	// server or service.
	initClientGate(ctx context.Context, a *Agent) (Gate, error)
	attachToLoop(a *Agent, l *mainLoop)
	startWorkers(ctx context.Context, a *Agent)
	registerPeerHandlers(link *peer.Link)
	// addHostInfo adds the details of the server or service to the description of this host.
	addHostInfo(ctx context.Context, info *convergence.Host)
	// prepareGateRemoval is called when the agent stops. It reports whether the firewall gate can be
	// removed.
	prepareGateRemoval(ctx context.Context) bool
	close() error
}

// initHostComponents opens the host resources that the agent needs. The only change to the host is
// the installation of the firewall gate, and that happens only if Baton manages the host or has
// managed it before.
func initHostComponents(ctx context.Context, a *Agent) (h *hostComponents, err error) {
	c := a.Config
	h = &hostComponents{isWitness: c.LocalNode().Role == cluster.WitnessRole, observeOnly: c.Mode == cluster.ModeObserve,
		gate: noopGate{}, vip: noopVIPs{}}
	if h.lockFile, err = acquireAgentLock(c); err != nil {
		return nil, err
	}
	h.kernel, h.gateSupportErr = preflight.InspectKernel(ctx, c)
	if c.Realtime && !h.observeOnly {
		h.realtime = realtime.Enable()
		if err := errors.Join(h.realtime.Scheduling, h.realtime.Memory); err != nil {
			a.Log.Warn("failed to enable some real-time features", "err", err)
		}
	}

	h.endpoints, err = endpointmgr.Open(endpointmgr.Options{Config: c, Passwords: a.activeConfig().passwords, Timeline: a.recorder,
		Log: a.Log, Wall: a.Wall, ServerTLS: a.serverTLS, OnNewerEpoch: a.onNewerEpochInEndpoint,
		Report: func(statuses []cluster.EndpointStatus) {
			a.postEvent(func(l *mainLoop) { l.EndpointStatuses = statuses })
		}})
	if err != nil {
		return nil, err
	}
	h.initLinkProber(a)
	if h.isWitness {
		return h, nil
	}
	h.executor = newExecutor(a, h)
	if h.workload, err = initWorkload(a, h); err != nil {
		return nil, err
	}
	h.clientLedger = newClientConnectionTracker(a, c)
	if h.observeOnly {
		h.vip = observedVIPs{configuredVIPs: listWriterVIPs(c)}
		return h, nil
	}

	if h.gate, err = h.workload.initClientGate(ctx, a); err != nil {
		return nil, err
	}
	h.executor.Gate = h.gate // the cleanup at exit needs the firewall gate, even if joining the store fails
	if err := h.initVIPSet(a); err != nil {
		return nil, err
	}
	return h, h.initReaderVIPs(a)
}

// initWorkload creates the components for a data node's database server or service.
func initWorkload(a *Agent, h *hostComponents) (workload, error) {
	if a.Config.IsService() {
		return newServiceHost(a, h), nil
	}
	return newDatabaseHost(a, h)
}

// newExecutor returns an executor with the fields that are needed for both a database server and a
// service.
func newExecutor(a *Agent, h *hostComponents) *executor.Host {
	c := a.Config
	return &executor.Host{
		Self: c.Node, Settings: func() cluster.Settings { return a.activeConfig().settings }, Log: a.Log,
		Time: executor.RealRuntime{}, BeginTimelineEvent: a.recorder.StartStepTimer,
		Sockets:      clientSockets{fencedTrafficScope(c), &h.discoveredPorts},
		PendingConns: &clientconn.PendingConns{Scope: fencedTrafficScope(c), At: writerVIPAddrPorts(c), Gate: h.firewall},
		OnFenced: func(e cluster.Epoch) {
			a.postEvent(func(l *mainLoop) {
				l.MarkFenced(e)
				l.observeNow()
			})
		},
		ReportProgress: func(p string) { a.postEvent(func(l *mainLoop) { l.Progress = p }) },
	}
}

// acquireAgentLock ensures that only one agent per cluster runs on a host.
func acquireAgentLock(c *config.Config) (*os.File, error) {
	for _, dir := range []string{c.RunDir, c.StateDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the agent's directory: %w", err)
		}
	}
	path := filepath.Join(c.RunDir, c.Cluster+".lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the agent's lock file: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another agent of cluster %s runs on this host (it holds %s): %w",
			c.Cluster, path, err), f.Close())
	}
	return f, nil
}

// attachToLoop connects the host components to the main loop.
func (h *hostComponents) attachToLoop(a *Agent, l *mainLoop) {
	l.Kernel = h.kernel
	l.Realtime = a.Config.Realtime && h.realtime.Scheduling == nil
	l.endpoints, l.endpointSettings, l.addresses = h.endpoints, endpointSettingsOf(a.Config), configuredAddresses(a.Config)
	h.clusterState.Store(&l.clusterState)
	if h.isWitness {
		h.attachVIPChecks(a, l)
		return
	}
	h.executor.Gate, h.executor.Addresses, h.executor.Lease = h.gate, h.vip, l.renewer
	h.executor.ClusterState, h.renewer = l.clusterState.get, l.renewer
	h.workload.attachToLoop(a, l)
	if l.clientLedger = h.clientLedger; h.clientLedger != nil && !h.observeOnly {
		h.clientTakeover = clientconn.NewStaleConnResetter(h.clientLedger, func(epoch cluster.Epoch) bool {
			_, held := l.renewer.LeaseExpiry(epoch)
			return held
		}, func() bool { return a.activeConfig().config.Conns.Tickle }, a.recorder)
	}

	if h.writerVIPs != nil {
		l.addLocalMACs(h.writerVIPs.MACs())
	}
	h.attachVIPChecks(a, l)
	h.attachReaderVIPsToLoop(l)
}

// startWorkers starts the goroutines of the host components.
func (h *hostComponents) startWorkers(ctx context.Context, a *Agent) {
	h.endpoints.Run(ctx, a.startGoroutine)
	h.startVIPChecks(ctx, a)
	if h.isWitness {
		return
	}
	h.startReaderVIPWorkers(ctx, a)
	h.workload.startWorkers(ctx, a)
	a.startGoroutine(func() { h.pollKernelState(ctx, a) })
	if h.clientLedger != nil {
		a.startGoroutine(func() { h.clientLedger.Run(ctx) })
	}
	if h.clientTakeover != nil {
		a.startGoroutine(func() { h.clientTakeover.Run(ctx) })
	}
	if !h.observeOnly {
		a.startGoroutine(func() {
			netcheck.TrackClientNetworks(ctx, netcheck.NetworkTrackerOptions{Config: a.activeConfigWithoutPasswords, Log: a.Log,
				Report: func(v cluster.HealthResult) { a.postEvent(func(l *mainLoop) { l.Network = v }) }})
		})
	}

	if h.writerVIPs != nil {
		a.startGoroutine(func() {
			if err := h.writerVIPs.Run(ctx); err != nil && ctx.Err() == nil {
				a.Log.Error("failed to announce and watch the VIPs", "err", err)
			}
		})
		a.startGoroutine(func() { h.watchVIPConflicts(ctx, a) })
	}

	a.startGoroutine(func() { h.watchFirewallTampering(ctx, a) })
}

// close removes what Baton added to the host. After a clean stop, only the firewall gate remains,
// and only if it is still needed.
func (h *hostComponents) close(ctx context.Context) error {
	var errs []error
	f := h.firewall()
	removeGate := f != nil && h.workload.prepareGateRemoval(ctx)
	if removeGate && h.executor != nil {
		errs = append(errs, h.executor.ResetBlockedClients(ctx)) // reset the clients before the VIP is removed
	}
	if h.writerVIPs != nil {
		errs = append(errs, h.writerVIPs.Drop(ctx), h.writerVIPs.Close())
	}
	if h.linkProber != nil {
		errs = append(errs, h.linkProber.Close())
	}
	if h.readerVIPs != nil {
		errs = append(errs, h.readerVIPs.Drop(ctx), h.readerVIPs.Close())
	}
	if removeGate {
		if h.executor != nil {
			errs = append(errs, h.executor.ResetBlockedClients(ctx)) // also reset clients that connected during the cleanup
		}
		errs = append(errs, f.Remove(ctx))
	} else if f != nil {
		// Stopping the agent must not let clients reach a writable server or a VIP. So the firewall
		// rules stay in place, and their timeouts keep running.
		f.Detach()
	}

	errs = append(errs, h.endpoints.Close())
	if h.workload != nil {
		errs = append(errs, h.workload.close())
	}
	if h.lockFile != nil {
		errs = append(errs, h.lockFile.Close())
	}
	return errors.Join(errs...)
}

// isPrimary reports whether this node is the primary. If there is no cluster record because all
// nodes are in observe mode, the primary is the node whose server accepts writes.
func (h *hostComponents) isPrimary(self cluster.NodeName) bool {
	r, peers := h.executor.ClusterState()
	if own := peers[self].Server; h.observeOnly && r.Primary == "" {
		return own.State == cluster.ServerUp && !own.ReadOnly
	}
	return r.Primary == self && (r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhasePromoting)
}

// clusterRecord returns the latest cluster record that the main loop has acted on.
func (h *hostComponents) clusterRecord() cluster.Record {
	s := h.clusterState.Load()
	if s == nil {
		return cluster.Record{}
	}
	r, _ := s.get()
	return r
}

// bootID identifies the current boot of this host.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(b))
}
