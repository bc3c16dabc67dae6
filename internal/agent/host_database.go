package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/agent/binlogfetch"
	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/preheat"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/agent/verify"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/compare"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
)

// databaseHost holds the components that a data node needs to manage its database server. It
// implements workload.
type databaseHost struct {
	*hostComponents
	database   db.Server
	process    *serverProcess
	observer   *serverObserver
	channel    *replicationChannelManager
	steps      *stepRunner
	applier    applierMonitor
	adoption   *adoptionCheck
	emptyCheck *emptyServerCheck // detects a server without user data

	portDiscovery portDiscovery

	cloner           *reclone.Cloner
	errantData       *errant.Manager    // reports and undoes errant transactions
	preheater        *preheat.Preheater // warms up the buffer pool; nil if unsupported or in observe mode
	commitDelay      *commitDelay       // throttles writers before a switchover
	binlogSender     *binlogfetch.Sender
	keepaliveMonitor *clientconn.KeepaliveMonitor // checks the clients' TCP keepalive

	verifier       *verify.Verifier // compares the data with the primary's
	checksumReader *compare.Reader

	wasManagedBefore bool // this host had seen a cluster record before this agent started

	progress          progressMonitor
	cpuQueue          hoststat.RunQueue
	disk              atomic.Pointer[detect.DiskState] // latest state of the data directory's disk
	lastWriteDuration atomic.Int64                     // duration of the last successful write probe in ns; 0 if none in this epoch
	isScanningBinlog  atomic.Bool                      // true while the primary searches its binary log for a replica's position
	writeTimedOut     atomic.Bool                      // the primary's last write probe got no response
}

func newDatabaseHost(a *Agent, host *hostComponents) (*databaseHost, error) {
	h := &databaseHost{hostComponents: host, portDiscovery: portDiscovery{log: a.Log}}
	return h, h.initDatabaseServer(a)
}

// localDatabase returns the components that manage this node's database server, or an error if the
// node has no database server.
func (a *Agent) localDatabase() (*databaseHost, error) {
	if h, ok := a.host.workload.(*databaseHost); ok {
		return h, nil
	}
	if a.Config.IsService() {
		return nil, &api.Error{Status: http.StatusConflict, Message: "cluster " + a.Config.Cluster + " runs a service and has no database",
			Hint: "use this request with a database cluster"}
	}
	return nil, &api.Error{Status: http.StatusConflict, Message: "this node is a witness and has no database server", Hint: "use a data node"}
}

func (h *databaseHost) initDatabaseServer(a *Agent) error {
	c := a.Config
	own := c.ServerConfigOf(c.Node)
	passwords := a.activeConfig().passwords
	driver, err := drivers.ForFlavor(own.Flavor)
	if err != nil {
		return fmt.Errorf("server.flavor: %w", err)
	}
	nodes := map[netip.AddrPort]cluster.NodeName{}
	for n, at := range otherServerAddrs(c) {
		nodes[at] = n
	}
	if h.channel, err = newReplicationChannelManager(a); err != nil {
		return err
	}
	server, err := driver.Open(db.Config{
		Socket: own.Socket, ExtraPort: own.ExtraPort, TLS: a.serverTLS(c.Node),
		Passwords: func() (agent, writer string) {
			now := a.activeConfig().passwords
			return now.Agent.Reveal(), now.Writer.Reveal()
		},
		Agent:        db.Account{User: own.User, Password: passwords.Agent.Reveal()},
		Writer:       db.Account{User: own.Writer.User, Password: passwords.Writer.Reveal()},
		RequiredAcks: c.Durability.Acks, // read only at startup, like all settings that must match on all nodes
		OtherServerUUIDs: func() []string {
			_, facts := h.executor.ClusterState()
			return cluster.OtherServerUUIDs(c.Node, facts)
		},
		OnServerIDChange: func(id uint32, transactions gtid.Set) {
			a.Log.Warn("the server may lack its own transactions; changed its server_id temporarily, so that it does not skip them",
				"server_id", id, "transactions", transactions.String())
		},
		NodeOf: func(host string, port int) (cluster.NodeName, bool) {
			if n, named := h.channel.nodeByHostName(host); named {
				return n, port == c.ServerConfigOf(n).Port
			}
			addr, err := netip.ParseAddr(host)
			n, ok := nodes[netip.AddrPortFrom(addr, uint16(port))]
			return n, err == nil && ok
		},
	})
	if err != nil {
		return err
	}
	h.database, h.channel.server = server, server
	h.process = &serverProcess{socket: own.Socket, ports: fencedTrafficScope(c).Ports, configuredDataDir: own.DataDir,
		startCommand: func() []string { return a.activeConfig().config.ServerConfigOf(c.Node).Start },
		stopCommand:  func() []string { return a.activeConfig().config.ServerConfigOf(c.Node).Stop },
		mayKill:      func() bool { return a.activeConfig().config.ServerConfigOf(c.Node).KillHung },
		pollInterval: func() time.Duration { return processPollInterval(a.settings, h.isPrimary(c.Node)) }, log: a.Log,
		onEvent: func(k proc.State) { a.postEvent(func(l *mainLoop) { l.onProcessEvent(k) }) }, onFound: func() { h.observer.observeNow() }}

	h.applier.self, h.applier.wake = c.Node, make(chan struct{}, 1)
	h.observer = &serverObserver{read: h.readServerState, process: h.process, pid: h.process.pid, interval: a.settings.PollInterval(), progress: &h.progress,
		hangTimeout: func() time.Duration { return h.hangTimeout(a.activeConfig().settings) }, log: a.Log,
		report: func(s cluster.ServerFact, began cluster.Instant) {
			a.postEvent(func(l *mainLoop) { l.onServerState(s, began) })
		},
		wake: make(chan struct{}, 1), readSlot: make(chan struct{}, 1),
		monitor: node.ServerMonitor{ReceiveTimeout: node.ReplicaReceiveTimeout(a.settings)}}

	h.commitDelay = loadCommitDelay(server, c.StateDir(), a.Log)
	e := h.executor
	e.SessionUseMu, e.SessionOpenMu = new(sync.Mutex), new(sync.Mutex)
	e.Database, e.Process, e.OpenReplica, e.CommitDelay = server, h.process, a.newCandidatePositionReader, h.commitDelay
	e.CompleteCommitWatch = func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, lastStatusTimeout)
		defer cancel()
		if s, err := h.observer.observe(ctx); err == nil {
			a.postEvent(func(l *mainLoop) { l.CompleteCommitWatch(s) })
		}
	}
	e.Observe, e.IsServerHung, e.WriteTimedOut = h.observer.observe, h.observer.isServerHung, h.writeTimedOut.Load
	e.Progress = fencingProgressMonitor{&h.progress, h.observer.hangTimeout}
	e.ReplicationUser, e.Source = own.Replication.User, h.channel.prepareSource
	h.steps = &stepRunner{
		Host: e, timeline: a.recorder, process: h.process, startCommand: h.process.startCommand,
		onRejoinProgress: func(p string) { a.postEvent(func(l *mainLoop) { l.RejoinProgress = p }) },
	}

	h.initCloner(a, own)
	h.initBufferPoolPreheater(a)
	h.initVerifier(a)
	h.emptyCheck = &emptyServerCheck{log: a.Log,
		canReclone: func() bool {
			s := a.activeConfig().config.ServerConfigOf(c.Node)
			return len(s.Start) > 0 && len(s.Stop) > 0
		},
		query: func(ctx context.Context) (bool, error) { return server.IsEmpty(ctx, own.Replication.User) }}
	h.keepaliveMonitor = clientconn.NewKeepaliveMonitor(fencedTrafficScope(c), func() bool { return h.isPrimary(c.Node) })
	h.errantData, err = errant.Open(errant.Options{Cluster: c.Cluster, Node: c.Node, Flavor: own.Flavor,
		BinlogProgram: own.Binlog, AuditDir: c.LostTransactionsDir(), StateDir: c.StateDir(), Database: server, Link: h.cloner.Link, Log: a.Log,
		MaxSavedLogBytes: func() int64 { return int64(a.activeConfig().config.Rejoin.KeepLog) },
		AuditWaitTimeout: 30*time.Second + 20*a.settings.PollInterval(),
		OnAudit: func(errant gtid.Set, lost cluster.ErrantSummary) {
			a.postEvent(func(l *mainLoop) { l.onErrantReport(errant, lost) })
		},
		OnLostWrites: a.recorder.RecordLostWrites,
		OnDropped: func(detail string) {
			a.postEvent(func(l *mainLoop) { l.Conditions.Set(cluster.RecoveryTruncatedBinlog, detail) })
		}})
	if err != nil {
		return err
	}
	h.steps.errantData = h.errantData
	h.steps.gtidHistory = errant.OpenGTIDHistoryWatcher(c.StateDir(), h.errantData.DescribeUnfinishedRewind() != "", a.Log)
	if h.adoption, err = newAdoptionCheck(a, server); err != nil {
		return err
	}
	h.steps.adoption = h.adoption
	h.wasManagedBefore = a.state.Epoch != 0
	h.binlogSender = &binlogfetch.Sender{Flavor: own.Flavor, LastLog: h.errantData.LastKnownBinlogPath,
		Process: h.process, ClusterRecord: h.clusterRecord, Log: a.Log}
	h.steps.binlogSender = h.binlogSender
	h.steps.binlogReceiver = &binlogfetch.Receiver{Settings: h.executor.Settings, Observe: h.executor.Observe,
		InSession: h.executor.WithDBSession, ReportProgress: h.executor.ReportProgress, UsesTLS: h.channel.hasWorkedWithTLS, Log: a.Log,
		OpenStream: func(ctx context.Context, of cluster.NodeName, q binlogfetch.Request) (io.ReadCloser, error) {
			return a.openPeerStream(ctx, of, binlogfetch.Path, q)
		}}

	return nil
}

// initClientGate sets up and returns the firewall gate. On a host without nftables it returns a
// substitute, and Baton relies on read_only instead.
func (h *databaseHost) initClientGate(ctx context.Context, a *Agent) (Gate, error) {
	gate, err := h.initFirewallGate(ctx, a)
	if errors.Is(err, fence.ErrUnavailable) {
		a.Log.Error("THIS HOST HAS NO GATE: only read_only and socket destruction block clients, and only while this agent is running", "err", err)
		return &gateWithoutFirewall{}, nil
	}
	return gate, err
}

func (h *databaseHost) attachToLoop(a *Agent, l *mainLoop) {
	_, l.Host.NoFirewall = h.gate.(*gateWithoutFirewall)
	l.Host.UnfinishedRewind = h.errantData.DescribeUnfinishedRewind()
	l.stepQueues.performStep = h.steps.performStep
	l.Isolation = h.adoption.saved.Isolation
	l.errantData = h.errantData
	h.verifier.Publish(&l.Node)
	l.observeNow, l.preheater = h.observer.observeNow, h.preheater
	l.Host.UnfinishedReclone = h.cloner.RecoverAtStartup()
	l.Host.CanStartServer = len(a.Config.ServerConfigOf(a.Config.Node).Start) > 0
}

func (h *databaseHost) startWorkers(ctx context.Context, a *Agent) {
	a.startGoroutine(func() { h.process.run(ctx) })
	a.startGoroutine(func() { h.observer.run(ctx) })
	a.startGoroutine(func() { h.channel.watchCertificate(ctx) })
	a.startGoroutine(func() { h.channel.watchSettingsDrift(ctx) })
	a.startGoroutine(func() { h.errantData.Run(ctx, h.observeOnly) })
	a.startGoroutine(func() { h.steps.gtidHistory.Run(ctx) })
	a.startGoroutine(func() { h.monitorProgress(ctx, a) })
	a.startGoroutine(func() { h.verifier.Run(ctx) })
	if h.preheater != nil {
		a.startGoroutine(func() { h.preheater.Run(ctx) })
	}
	a.startGoroutine(func() { h.commitDelay.run(ctx) }) // in observe mode, this only undoes a commit delay set before the agent started
	if !h.observeOnly {                                 // observe mode skips the workers that change the server
		a.startGoroutine(func() { h.runWriteProbes(ctx, a) })
		a.startGoroutine(func() { h.flushHostCacheForBlockedNodes(ctx, a) })
		a.startGoroutine(func() { h.watchUnmanagedReplicas(ctx, a) })
		a.startGoroutine(func() { h.watchBinlogPositionSearch(ctx, a) })
		a.startGoroutine(func() { newBlockingSessionKiller(h, a).run(ctx) })
	}

	a.startGoroutine(func() { h.reportApplierProgress(ctx, a) })
	a.startGoroutine(func() { h.watchDisk(ctx, a) })
	a.startGoroutine(func() { h.watchSuitabilityAsPrimary(ctx, a) })
	a.startGoroutine(func() { runHealthChecks(ctx, a, databaseMeasurements{h, a.Config.Node}) })
	a.startGoroutine(func() { h.keepaliveMonitor.Run(ctx) })
}

func (h *databaseHost) registerPeerHandlers(link *peer.Link) {
	h.cloner.RegisterHandlers(link)
	h.errantData.RegisterHandlers(link)
	h.verifier.RegisterHandlers(link)
	h.binlogSender.RelayLog = h.currentRelayLogPath
	h.binlogSender.RegisterHandlers(link)
	if h.preheater != nil {
		h.preheater.RegisterHandlers(link)
	}
}

func (h *databaseHost) addHostInfo(ctx context.Context, info *convergence.Host) {
	if limits, err := h.database.ConnectionSettings(ctx); err != nil {
		info.Missing = append(info.Missing, err.Error())
	} else {
		info.ServerLimits = &limits
	}

	if connected, err := h.keepaliveMonitor.SummarizeClientConnections(ctx); err != nil {
		info.Missing = append(info.Missing, err.Error())
	} else {
		info.ClientConnections = &connected
	}
}

func (h *databaseHost) close() error {
	h.checksumReader.Close()
	return h.database.Close()
}

// initBufferPoolPreheater sets up the component that keeps this server's buffer pool similar to the
// primary's.
func (h *databaseHost) initBufferPoolPreheater(a *Agent) {
	server, can := h.database.(preheat.Server)
	if !can || h.observeOnly {
		return
	}
	h.preheater = &preheat.Preheater{Self: a.Config.Node, Server: server, Log: a.Log,
		Config:       func() config.Preheat { return a.activeConfig().config.Preheat },
		ReportStatus: func(p string) { a.postEvent(func(l *mainLoop) { l.PreheatResult = p }) },
		RequestPages: func(ctx context.Context, n cluster.NodeName) (io.ReadCloser, error) {
			return a.openPeerStream(ctx, n, preheat.Path, nil)
		}}
}

// readServerState queries the server's state, and adds what the agent knows but the server cannot
// report.
func (h *databaseHost) readServerState(ctx context.Context) (cluster.ServerFact, string, error) {
	r := h.clusterRecord()
	o, err := h.steps.gtidHistory.Observe(ctx, h.database.Observe, r, !h.observeOnly && (h.wasManagedBefore || r.Epoch != 0))
	if !h.observeOnly {
		h.discoverPorts(ctx, err == nil)
	}
	if o.IncompleteReason != "" && o.Server.Replica.Error == "" {
		o.Server.Replica.Error = o.IncompleteReason
	}
	if err == nil {
		o.Server.Connection = h.channel.observe(o.Server)
		o.Server.ScanningBinlog = h.isScanningBinlog.Load()
		h.binlogSender.RecordExecutedGTIDs(o.Server)
		h.applier.recordAndAddApplierState(&o.Server, r, clock.Now())
		o.Server.Empty = h.emptyCheck.isEmpty(ctx, o.Server)
		err = h.adoption.addFindings(ctx, &o, r)
	}
	if no, refused := errors.AsType[*flavor.UnsupportedServerError](err); refused && !h.observeOnly {
		// The server is not supported. After a host boot, the agent starts before the server, so
		// the startup checks could not detect this. The agent exits, because it would otherwise
		// treat the server as hung and kill it.
		h.stopAgent(no)
	}
	return o.Server, o.ReceiveToken, err
}

// prepareGateRemoval reports whether the firewall gate can be removed safely. That is the case if
// the server is read-only right now or has no process.
func (h *databaseHost) prepareGateRemoval(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o, err := h.database.Observe(ctx)
	if err == nil {
		return o.Server.ReadOnly
	}
	_, listens := h.process.find(ctx)
	return !listens && h.process.HasExited()
}
