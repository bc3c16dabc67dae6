package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/agent/binlogfetch"
	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/netcheck"
	"github.com/baton-db/baton/internal/agent/preheat"
	"github.com/baton-db/baton/internal/agent/readervip"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// hostComponents are the components of an agent that access its host.
type hostComponents struct {
	isWitness   bool
	observeOnly bool // observe mode: the host is never changed
	lockFile    *os.File
	applier     applierWatch

	gate       Gate
	fenceMu    sync.Mutex
	fence      *fence.Gate // nftables rules; nil without nftables or until first needed
	vip        Addresses
	writerVIPs *vip.Set // nil if no writer VIPs are configured
	database   db.Server
	// stopAgent stops the agent with the given cause.
	stopAgent context.CancelCauseFunc
	// emptyCheck detects a server without user data. It is nil on a witness node.
	emptyCheck     *emptyServerCheck
	process        *serverProcess
	observer       *serverObserver
	channel        *channelManager
	executor       *stepRunner
	renewer        *leaseRenewer // the main loop's lease renewer
	cloner         *reclone.Cloner
	clusterState   atomic.Pointer[clusterState] // owned by the main loop; nil until the store is joined
	errantData     *errant.Manager              // manages errant transactions; nil on a witness
	endpoints      *endpointmgr.Set             // proxies and DNS names to update; empty in observe mode
	preheater      *preheat.Preheater           // warms up the buffer pool; nil on a witness
	clientLedger   *clientconn.Ledger           // nil if client connections are not tracked
	clientTakeover *clientconn.Takeover         // resets old clients; nil without clientLedger or in observe mode

	linkProber  *vip.LinkProber       // nil if no VIPs are configured
	vipVerifier *netcheck.VIPVerifier // nil if other nodes do not check this node's VIPs

	readerVIPHolder *readervip.Holder // nil on a witness, in observe mode, and without reader VIPs
	readerVIPs      *vip.Set

	commitDelay *commitDelay // throttles writers before a switchover; nil on a witness

	wasManagedBefore bool // a previous agent on this host has seen a cluster record

	binlogSender     *binlogfetch.Sender
	keepaliveMonitor *clientconn.KeepaliveMonitor // checks the clients' TCP keepalive; nil on a witness
	realtime         realtime.Permissions

	progress          progressMonitor
	cpuQueue          hoststat.RunQueue
	disk              atomic.Pointer[detect.Disk] // latest state of the data directory's disk
	lastWriteDuration atomic.Int64                // in nanoseconds; 0 if no write probe succeeded in this epoch
	isScanningBinlog  atomic.Bool                 // see cluster.ServerFact.ScanningBinlog
	writeTimedOut     atomic.Bool                 // the primary's last write probe got no response
}

// openHost opens the host resources that the agent needs. Only the firewall gate changes the host,
// and only if Baton manages the host or has managed it before.
func openHost(ctx context.Context, a *Agent) (h *hostComponents, err error) {
	c := a.Config
	h = &hostComponents{isWitness: c.Self().Role == cluster.WitnessRole, observeOnly: c.Mode == cluster.ModeObserve,
		gate: noGate{}, vip: noVIPs{}}
	if h.lockFile, err = lockHost(c); err != nil {
		return nil, err
	}
	if c.Realtime && !h.observeOnly {
		h.realtime = realtime.Enable()
		if err := errors.Join(h.realtime.Scheduling, h.realtime.Memory); err != nil {
			a.Log.Warn("failed to enable some real-time features", "err", err)
		}
	}

	h.endpoints, err = endpointmgr.Open(endpointmgr.Options{Config: c, Passwords: a.activeConfig().passwords, Timeline: a.recorder,
		Log: a.Log, Wall: a.Wall, ServerTLS: a.serverTLS,
		Report: func(statuses []cluster.EndpointStatus) { a.postEvent(func(l *loop) { l.EndpointStatuses = statuses }) }})
	if err != nil {
		return nil, err
	}
	h.openLinkProber(a)
	if h.isWitness {
		return h, nil
	}
	if err := h.openServer(a); err != nil {
		return nil, err
	}
	h.executor.Sockets = clientSockets{fenceScope(c)}
	h.executor.PendingConns = &clientconn.PendingConns{Scope: fenceScope(c), At: serviceAddresses(c), Gate: h.firewall}
	if h.observeOnly {
		var wanted []netip.Addr
		for _, addr := range c.Addresses {
			wanted = append(wanted, addr.Address)
		}
		h.vip = observedVIPs{configuredVIPs: wanted}
		return h, nil
	}

	if err := h.openGate(ctx, a); err != nil {
		return nil, err
	}
	h.executor.Gate = h.gate // close needs the firewall gate even if the agent fails to join the store
	if err := h.openVIPs(a); err != nil {
		return nil, err
	}
	return h, h.openReaderVIPs(a)
}

// lockHost ensures that only one agent per cluster runs on a host.
func lockHost(c *config.Config) (*os.File, error) {
	for _, dir := range []string{c.RunDir, c.StateDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("create the agent's directory: %w", err)
		}
	}
	path := filepath.Join(c.RunDir, c.Cluster+".lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the agent's lock: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another agent of cluster %s runs on this host (it holds %s): %w",
			c.Cluster, path, err), f.Close())
	}
	return f, nil
}

// attachToLoop connects the host components to the main loop.
func (h *hostComponents) attachToLoop(a *Agent, l *loop) {
	l.Realtime = a.Config.Realtime && h.realtime.Scheduling == nil
	l.endpoints, l.endpointSettings, l.addresses = h.endpoints, endpointSettingsOf(a.Config), configuredAddresses(a.Config)
	h.clusterState.Store(&l.clusterState)
	if h.isWitness {
		h.attachVIPChecks(a, l)
		return
	}
	h.executor.Gate, h.executor.Addresses, h.executor.Lease = h.gate, h.vip, l.renewer
	h.executor.ClusterState, h.renewer = l.clusterState.get, l.renewer
	_, l.Host.NoFirewall = h.gate.(*fallbackGate)
	l.Host.UnfinishedRewind = h.errantData.UnfinishedRewind()
	l.stepQueues.performStep = h.executor.perform
	l.errantData = h.errantData
	l.observeNow, l.preheater = h.observer.observeNow, h.preheater
	if l.clientLedger = h.clientLedger; h.clientLedger != nil && !h.observeOnly {
		h.clientTakeover = clientconn.NewTakeover(h.clientLedger, func(epoch cluster.Epoch) bool {
			_, held := l.renewer.Until(epoch)
			return held
		}, func() bool { return a.activeConfig().config.Conns.Tickle }, a.recorder)
	}

	l.Host.UnfinishedReclone = h.cloner.Resume()
	l.Host.CanStartServer = len(a.Config.ServerOf(a.Config.Node).Start) > 0
	if h.writerVIPs != nil {
		l.addMACs(h.writerVIPs.MACs())
	}
	h.attachVIPChecks(a, l)
	h.attachReaderVIPs(l)
}

// startWorkers starts the goroutines of the host components.
func (h *hostComponents) startWorkers(ctx context.Context, a *Agent) {
	h.endpoints.Run(ctx, a.startGoroutine)
	h.startVIPChecks(ctx, a)
	if h.isWitness {
		return
	}
	h.startReaderVIPs(ctx, a)
	a.startGoroutine(func() { h.process.run(ctx) })
	a.startGoroutine(func() { h.observer.run(ctx) })
	a.startGoroutine(func() { h.channel.watchCertificate(ctx) })
	a.startGoroutine(func() { h.channel.watchDrift(ctx) })
	a.startGoroutine(func() { h.pollKernelState(ctx, a) })
	a.startGoroutine(func() { h.errantData.Run(ctx, h.observeOnly) })
	a.startGoroutine(func() { h.executor.gtidHistory.Run(ctx) })
	a.startGoroutine(func() { h.monitorProgress(ctx, a) })
	if h.preheater != nil {
		a.startGoroutine(func() { h.preheater.Run(ctx) })
	}
	if h.clientLedger != nil {
		a.startGoroutine(func() { h.clientLedger.Run(ctx) })
	}
	if h.clientTakeover != nil {
		a.startGoroutine(func() { h.clientTakeover.Run(ctx) })
	}
	a.startGoroutine(func() { h.commitDelay.run(ctx) }) // in mode observe, it only restores what an earlier agent changed
	if !h.observeOnly {                                 // these workers change the server
		a.startGoroutine(func() { h.runWriteProbes(ctx, a) })
		a.startGoroutine(func() { h.flushHostCacheForBlockedNodes(ctx, a) })
		a.startGoroutine(func() { h.watchUnmanagedReplicas(ctx, a) })
		a.startGoroutine(func() { h.watchBinlogSearch(ctx, a) })
		a.startGoroutine(func() { newBlockerKiller(h, a).run(ctx) })
		a.startGoroutine(func() {
			netcheck.Run(ctx, netcheck.TrackerOptions{Config: a.currentConfig, Log: a.Log,
				Report: func(v cluster.HealthResult) { a.postEvent(func(l *loop) { l.Network = v }) }})
		})
	}

	a.startGoroutine(func() { h.reportApplierProgress(ctx, a) })
	a.startGoroutine(func() { h.watchDisk(ctx, a) })
	a.startGoroutine(func() { h.watchPrimaryFitness(ctx, a) })
	a.startGoroutine(func() { h.runHealthChecks(ctx, a) })
	a.startGoroutine(func() { h.keepaliveMonitor.Run(ctx) })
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
	removeGate := f != nil && h.isSafeWithoutGate(ctx)
	if removeGate && h.executor != nil {
		errs = append(errs, h.executor.ResetBlockedClients(ctx)) // send the resets before the VIP is removed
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
			errs = append(errs, h.executor.ResetBlockedClients(ctx)) // clients that connected in the meantime
		}
		errs = append(errs, f.Remove(ctx))
	} else if f != nil {
		// Stopping the agent must not expose a writable server, so the firewall gate stays in place
		// and its timers keep running.
		f.Detach()
	}

	errs = append(errs, h.endpoints.Close())
	if h.database != nil {
		errs = append(errs, h.database.Close())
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

// bootID identifies the current boot of this host.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(b))
}
