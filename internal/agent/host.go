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

// hostParts are the parts of an agent that touch its host.
type hostParts struct {
	witness  bool
	observes bool // mode observe: nothing of the host is changed
	lock     *os.File
	applier  applierWatch

	gate     Gate
	fenceMu  sync.Mutex
	fence    *fence.Gate // nil without nftables, and before the gate is needed
	vip      Addresses
	set      *vip.Set // nil without virtual addresses
	database db.Server
	// end ends the agent for a reason.
	end context.CancelCauseFunc
	// emptiness is nil on a witness.
	emptiness *emptiness
	process   *serverProcess
	observer  *observer
	channel   *channelManager
	executor  *stepRunner
	keeper    *keeper // of the loop
	cloner    *reclone.Cloner
	situation atomic.Pointer[situation] // of the loop; nil until this node has joined the store
	diverged  *errant.Data              // nil on a witness
	endpoints *endpointmgr.Set          // none if this node only observes
	heater    *preheat.Heater           // nil on a witness
	clients   *clientconn.Ledger        // nil where no ledger is kept
	takeover  *clientconn.Takeover      // nil on a node that only observes, too

	outside *vip.Asker // nil without virtual addresses

	readers    *readervip.Holder // nil on a witness, on a node that only observes, and where there are none
	readersSet *vip.Set

	commitDelay *commitDelay // nil on a witness

	managedBefore bool // an earlier agent on this host has seen a record

	logs     *binlogfetch.Keeper
	probes   *clientconn.Probes // nil on a witness
	realtime realtime.Granted

	progress     progressMonitor
	queue        hoststat.Queue
	disk         atomic.Pointer[detect.Disk] // of the server's data, as it was seen last
	writeTook    atomic.Int64                // how long the last write that was made took, in nanoseconds; 0: there was none in this term
	readsLog     atomic.Bool                 // see cluster.ServerFact.ScanningBinlog
	writesSilent atomic.Bool                 // the last write of the primary did not come back
}

// openHost opens what the agent needs of its host. Only the gate changes
// something, and only on a host that Baton has managed before or manages now.
func openHost(ctx context.Context, a *Agent) (h *hostParts, err error) {
	c := a.Config
	h = &hostParts{witness: c.Self().Role == cluster.WitnessRole, observes: c.Mode == cluster.ModeObserve,
		gate: noGate{}, vip: noAddresses{}}
	if h.lock, err = lockHost(c); err != nil {
		return nil, err
	}
	if c.Realtime && !h.observes {
		h.realtime = realtime.Enable()
		if err := errors.Join(h.realtime.Scheduling, h.realtime.Memory); err != nil {
			a.Log.Warn("not everything of real-time was granted", "err", err)
		}
	}

	h.endpoints, err = endpointmgr.Open(endpointmgr.Options{Config: c, Passwords: a.inForce().passwords, Timeline: a.recorder,
		Log: a.Log, Wall: a.Wall, ServerTLS: a.serverTLS,
		Report: func(leads []cluster.EndpointStatus) { a.post(func(l *loop) { l.EndpointStatuses = leads }) }})
	if err != nil {
		return nil, err
	}
	h.openOutside(a)
	if h.witness {
		return h, nil
	}
	if err := h.openServer(a); err != nil {
		return nil, err
	}
	h.executor.Sockets = socketsOf{scopeOf(c)}
	h.executor.PendingConns = &clientconn.Newcomers{Scope: scopeOf(c), At: serviceAddresses(c), Gate: h.firewall}
	if h.observes {
		var wanted []netip.Addr
		for _, addr := range c.Addresses {
			wanted = append(wanted, addr.Address)
		}
		h.vip = lookedAtAddresses{wanted: wanted}
		return h, nil
	}

	if err := h.openGate(ctx, a); err != nil {
		return nil, err
	}
	h.executor.Gate = h.gate // one whom the store refuses leaves before it is joined to the loop
	if err := h.openAddresses(a); err != nil {
		return nil, err
	}
	return h, h.openReaders(a)
}

// lockHost makes sure that one agent of a cluster runs on a host at a time.
func lockHost(c *config.Config) (*os.File, error) {
	for _, dir := range []string{c.RunDir, c.StateDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("make the agent's directory: %w", err)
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

// join ties the host's parts to the loop.
func (h *hostParts) join(a *Agent, l *loop) {
	l.Realtime = a.Config.Realtime && h.realtime.Scheduling == nil
	l.endpoints, l.ways, l.places = h.endpoints, endpointsOf(a.Config), placesOf(a.Config)
	h.situation.Store(&l.situation)
	if h.witness {
		h.joinOutside(a, l)
		return
	}
	h.executor.Gate, h.executor.Addresses, h.executor.Lease = h.gate, h.vip, l.keeper
	h.executor.ClusterState, h.keeper = l.situation.get, l.keeper
	_, l.Host.NoFirewall = h.gate.(*weakGate)
	l.Host.UnfinishedRewind = h.diverged.Unfinished()
	l.lanes.perform = h.executor.perform
	l.diverged = h.diverged
	l.kick, l.heater, l.delay = h.observer.kick, h.heater, h.commitDelay
	if l.clients = h.clients; h.clients != nil && !h.observes {
		h.takeover = clientconn.NewTakeover(h.clients, func(epoch cluster.Epoch) bool {
			_, held := l.keeper.Until(epoch)
			return held
		}, func() bool { return a.inForce().config.Conns.Tickle }, a.recorder)
		l.takeover = h.takeover
	}

	l.Host.UnfinishedReclone = h.cloner.Resume()
	l.Host.Startable = len(a.Config.ServerOf(a.Config.Node).Start) > 0
	if h.set != nil {
		l.hasMACs(h.set.MACs())
	}
	h.joinOutside(a, l)
	h.joinReaders(l)
}

// spawn starts what runs beside the loop.
func (h *hostParts) spawn(ctx context.Context, a *Agent) {
	h.endpoints.Run(ctx, a.spawn)
	h.spawnOutside(ctx, a)
	if h.witness {
		return
	}
	h.spawnReaders(ctx, a)
	a.spawn(func() { h.process.run(ctx) })
	a.spawn(func() { h.observer.run(ctx) })
	a.spawn(func() { h.channel.watchCertificate(ctx) })
	a.spawn(func() { h.channel.watchDrift(ctx) })
	a.spawn(func() { h.lookAround(ctx, a) })
	a.spawn(func() { h.diverged.Run(ctx, h.observes) })
	a.spawn(func() { h.executor.history.Run(ctx) })
	a.spawn(func() { h.monitorProgress(ctx, a) })
	if h.heater != nil {
		a.spawn(func() { h.heater.Run(ctx) })
	}
	if h.clients != nil {
		a.spawn(func() { h.clients.Run(ctx) })
	}
	if h.takeover != nil {
		a.spawn(func() { h.takeover.Run(ctx) })
	}
	a.spawn(func() { h.commitDelay.run(ctx) }) // in mode observe, it only restores what an earlier agent changed
	if !h.observes {                           // the probe writes
		a.spawn(func() { h.proveWriting(ctx, a) })
		a.spawn(func() { h.unblockNodes(ctx, a) })
		a.spawn(func() { h.watchForeignReplicas(ctx, a) })
		a.spawn(func() { h.watchLogSearch(ctx, a) })
		a.spawn(func() { newClearing(h, a).run(ctx) })
		a.spawn(func() {
			netcheck.Run(ctx, netcheck.TrackerOptions{Config: func() *config.Config { return a.inForce().config }, Log: a.Log,
				Report: func(v cluster.HealthResult) { a.post(func(l *loop) { l.Network = v }) }})
		})
	}

	a.spawn(func() { h.reportApplierProgress(ctx, a) })
	a.spawn(func() { h.watchDisk(ctx, a) })
	a.spawn(func() { h.watchFitness(ctx, a) })
	a.spawn(func() { h.watchStrains(ctx, a) })
	a.spawn(func() { h.probes.Run(ctx) })
	if h.set != nil {
		a.spawn(func() {
			if err := h.set.Run(ctx); err != nil && ctx.Err() == nil {
				a.Log.Error("announce and watch the addresses", "err", err)
			}
		})
		a.spawn(func() { h.watchAddresses(ctx, a) })
	}

	a.spawn(func() { h.watchGate(ctx, a) })
}

// close removes what Baton put on the host: a clean stop leaves nothing but a
// gate that is still needed.
func (h *hostParts) close(ctx context.Context) error {
	var errs []error
	f := h.firewall()
	opens := f != nil && h.harmless(ctx)
	if opens && h.executor != nil {
		errs = append(errs, h.executor.ResetBlockedClients(ctx)) // the resets must leave before the address goes
	}
	if h.set != nil {
		errs = append(errs, h.set.Drop(ctx), h.set.Close())
	}
	if h.outside != nil {
		errs = append(errs, h.outside.Close())
	}
	if h.readersSet != nil {
		errs = append(errs, h.readersSet.Drop(ctx), h.readersSet.Close())
	}
	if opens {
		if h.executor != nil {
			errs = append(errs, h.executor.ResetBlockedClients(ctx)) // who has come since
		}
		errs = append(errs, f.Remove(ctx))
	} else if f != nil {
		// Whoever stops this agent must not open the port to a writable server:
		// the gate stays, and its timers run.
		f.Leave()
	}

	errs = append(errs, h.endpoints.Close())
	if h.database != nil {
		errs = append(errs, h.database.Close())
	}
	if h.lock != nil {
		errs = append(errs, h.lock.Close())
	}
	return errors.Join(errs...)
}

// bootID identifies the present boot of this host.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(b))
}
