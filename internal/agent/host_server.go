package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/agent/binlogfetch"
	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/preheat"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
)

func (h *hostComponents) openServer(a *Agent) error {
	c := a.Config
	own := c.ServerOf(c.Node)
	passwords := a.activeConfig().passwords
	driver, err := drivers.ForFlavor(own.Flavor)
	if err != nil {
		return fmt.Errorf("server.flavor: %w", err)
	}
	nodes := map[netip.AddrPort]cluster.NodeName{}
	for n, at := range otherServerAddrs(c) {
		nodes[at] = n
	}
	if h.channel, err = newChannelManager(a); err != nil {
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
		NodeOf: func(host string, port int) (cluster.NodeName, bool) {
			if n, named := h.channel.nodeByHostName(host); named {
				return n, port == c.ServerOf(n).Port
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
	h.process = &serverProcess{socket: own.Socket, ports: fenceScope(c).Ports, configuredDataDir: own.DataDir,
		startCommand: func() []string { return a.activeConfig().config.ServerOf(c.Node).Start },
		stopCommand:  func() []string { return a.activeConfig().config.ServerOf(c.Node).Stop },
		mayKill:      func() bool { return a.activeConfig().config.ServerOf(c.Node).KillHung },
		pollInterval: func() time.Duration { return processPollInterval(a.settings, h.isPrimary(c.Node)) }, log: a.Log,
		onEvent: func(k proc.Kind) { a.postEvent(func(l *loop) { l.onProcessEvent(k) }) }, onFound: func() { h.observer.observeNow() }}

	h.applier.self, h.applier.wake = c.Node, make(chan struct{}, 1)
	h.observer = &serverObserver{read: h.readServerState, process: h.process, pid: h.process.pid, interval: a.settings.PollInterval(), progress: &h.progress,
		hangTimeout: func() time.Duration { return h.hangTimeout(a.activeConfig().settings) }, log: a.Log,
		report: func(s cluster.ServerFact, began cluster.Instant) {
			a.postEvent(func(l *loop) { l.onServerState(s, began) })
		},
		wake: make(chan struct{}, 1), readSlot: make(chan struct{}, 1),
		monitor: node.ServerMonitor{ReceiveTimeout: node.ReceiveTimeoutFor(a.settings)}}

	h.commitDelay = openCommitDelay(server, c.StateDir(), a.Log)
	h.executor = &stepRunner{
		timeline: a.recorder, process: h.process, startCommand: h.process.startCommand,
		onRejoinProgress: func(p string) { a.postEvent(func(l *loop) { l.RejoinProgress = p }) },
	}
	h.executor.Host = &executor.Host{
		Self: c.Node, Settings: func() cluster.Settings { return a.activeConfig().settings }, Log: a.Log,
		Time: executor.RealTime{}, BeginTimelineEvent: a.recorder.TimeStep, SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex),
		Database: server, Process: h.process, OpenReplica: a.openCandidate, CommitDelay: h.commitDelay,
		Observe: h.observer.observe, IsServerHung: h.observer.isServerHung, WriteTimedOut: h.writeTimedOut.Load,
		Progress:        fenceProgress{&h.progress, h.observer.hangTimeout},
		ReplicationUser: own.Replication.User,
		Source:          h.channel.prepareSource,
		OnFenced: func(e cluster.Epoch) {
			a.postEvent(func(l *loop) {
				l.MarkFenced(e)
				l.observeNow()
			})
		},
		ReportProgress: func(p string) { a.postEvent(func(l *loop) { l.Progress = p }) },
	}

	h.openCloner(a, own)
	h.openPreheater(a)
	h.emptyCheck = &emptyServerCheck{log: a.Log,
		canReclone: func() bool { s := a.activeConfig().config.ServerOf(c.Node); return len(s.Start) > 0 && len(s.Stop) > 0 },
		query:      func(ctx context.Context) (bool, error) { return server.IsEmpty(ctx, own.Replication.User) }}
	h.clientLedger = openClientLedger(a, c)
	h.keepaliveMonitor = clientconn.NewKeepaliveMonitor(fenceScope(c), func() bool { return h.isPrimary(c.Node) })
	h.errantData, err = errant.Open(errant.Options{Cluster: c.Cluster, Node: c.Node, Flavor: own.Flavor,
		BinlogProgram: own.Binlog, AuditDir: c.LostTransactionsDir(), StateDir: c.StateDir(), Database: server, Link: h.cloner.Link, Log: a.Log,
		MaxSavedLogBytes: func() int64 { return int64(a.activeConfig().config.Rejoin.KeepLog) },
		AuditWaitTimeout: 30*time.Second + 20*a.settings.PollInterval(),
		OnAudit: func(errant gtid.Set, lost cluster.ErrantSummary) {
			a.postEvent(func(l *loop) { l.onAuditResult(errant, lost) })
		},
		OnDropped: func(detail string) {
			a.postEvent(func(l *loop) { l.Conditions.Set(cluster.RecoveryTruncatedBinlog, detail) })
		}})
	if err != nil {
		return err
	}
	h.executor.errantData = h.errantData
	h.executor.gtidHistory = errant.OpenHistoryWatch(c.StateDir(), h.errantData.UnfinishedRewind() != "", a.Log)
	h.wasManagedBefore = a.state.Epoch != 0
	h.binlogSender = &binlogfetch.Sender{Flavor: own.Flavor, LastLog: h.errantData.LastLog,
		Process: h.process, ClusterRecord: h.clusterRecord, Log: a.Log}
	h.executor.binlogSender = h.binlogSender
	h.executor.binlogReceiver = &binlogfetch.Receiver{Settings: h.executor.Settings, Observe: h.executor.Observe,
		InSession: h.executor.InSession, ReportProgress: h.executor.ReportProgress, UsesTLS: h.channel.wasEncrypted, Log: a.Log,
		OpenStream: func(ctx context.Context, of cluster.NodeName, q binlogfetch.Request) (io.ReadCloser, error) {
			return a.openPeerStream(ctx, of, binlogfetch.Path, q)
		}}

	return nil
}

// openPreheater sets up the component that keeps this server's buffer pool similar to the
// primary's.
func (h *hostComponents) openPreheater(a *Agent) {
	server, can := h.database.(preheat.Server)
	if !can || h.observeOnly {
		return
	}
	h.preheater = &preheat.Preheater{Self: a.Config.Node, Server: server, Log: a.Log,
		Config:       func() config.Preheat { return a.activeConfig().config.Preheat },
		ReportStatus: func(p string) { a.postEvent(func(l *loop) { l.PreheatResult = p }) },
		RequestPages: func(ctx context.Context, n cluster.NodeName) (io.ReadCloser, error) {
			return a.openPeerStream(ctx, n, preheat.Path, nil)
		}}
}

// readServerState observes the server and adds the state that the server itself cannot report.
func (h *hostComponents) readServerState(ctx context.Context) (cluster.ServerFact, string, error) {
	r := h.clusterRecord()
	o, err := h.executor.gtidHistory.Observe(ctx, h.database.Observe, r, !h.observeOnly && (h.wasManagedBefore || r.Epoch != 0))
	if o.IncompleteReason != "" && o.Server.Replica.Error == "" {
		o.Server.Replica.Error = o.IncompleteReason
	}
	if err == nil {
		o.Server.Connection = h.channel.observe(o.Server)
		o.Server.ScanningBinlog = h.isScanningBinlog.Load()
		h.binlogSender.ObserveServer(o.Server)
		h.applier.addApplierState(&o.Server, r, clock.Now())
		o.Server.Empty = h.emptyCheck.isEmpty(ctx, o.Server)
	}
	if no, refused := errors.AsType[*flavor.UnsupportedError](err); refused && !h.observeOnly {
		// The server is not supported. After a host boot, the agent starts before the server, so it
		// finds that out only now. The agent exits, because it would otherwise treat the server as
		// hung and kill it.
		h.stopAgent(no)
	}
	return o.Server, o.ReceiveToken, err
}

// isSafeWithoutGate reports whether the server cannot accept writes even without the firewall gate:
// it is read-only right now, or it has no process.
func (h *hostComponents) isSafeWithoutGate(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o, err := h.database.Observe(ctx)
	if err == nil {
		return o.Server.ReadOnly
	}
	_, listens := h.process.find(ctx)
	return !listens && h.process.Gone()
}
