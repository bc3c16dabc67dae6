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

func (h *hostParts) openServer(a *Agent) error {
	c := a.Config
	own := c.ServerOf(c.Node)
	passwords := a.inForce().passwords
	driver, err := drivers.Of(own.Flavor)
	if err != nil {
		return fmt.Errorf("server.flavor: %w", err)
	}
	nodes := map[netip.AddrPort]cluster.NodeName{}
	for n, at := range sourcesOf(c) {
		nodes[at] = n
	}
	if h.channel, err = newChannelManager(a); err != nil {
		return err
	}
	server, err := driver.Open(db.Config{
		Socket: own.Socket, ExtraPort: own.ExtraPort, TLS: a.serverTLS(c.Node),
		Passwords: func() (agent, writer string) {
			now := a.inForce().passwords
			return now.Agent.Reveal(), now.Writer.Reveal()
		},
		Agent:  db.Account{User: own.User, Password: passwords.Agent.Reveal()},
		Writer: db.Account{User: own.Writer.User, Password: passwords.Writer.Reveal()},
		Acks:   c.Durability.Acks, // read at start alone, as all that nodes must have the same
		NodeOf: func(host string, port int) (cluster.NodeName, bool) {
			if n, named := h.channel.nodeNamed(host); named {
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
	h.process = &serverProcess{socket: own.Socket, ports: scopeOf(c).Ports, configuredDir: own.DataDir,
		start:   func() []string { return a.inForce().config.ServerOf(c.Node).Start },
		stop:    func() []string { return a.inForce().config.ServerOf(c.Node).Stop },
		mayKill: func() bool { return a.inForce().config.ServerOf(c.Node).KillHung },
		every:   func() time.Duration { return lookEvery(a.settings, h.serves(c.Node)) }, log: a.Log,
		noticed: func(k proc.Kind) { a.post(func(l *loop) { l.sawProcess(k) }) }, appeared: func() { h.observer.kick() }}

	h.applier.self, h.applier.wake = c.Node, make(chan struct{}, 1)
	h.observer = &observer{read: h.read, process: h.process, pid: h.process.pid, every: a.settings.PollInterval(), progress: &h.progress,
		hang: func() time.Duration { return h.hangs(a.inForce().settings) }, log: a.Log,
		report: func(s cluster.ServerFact, began cluster.Instant) { a.post(func(l *loop) { l.observed(s, began) }) },
		kicks:  make(chan struct{}, 1), turn: make(chan struct{}, 1),
		judge: node.ServerMonitor{ReceiveTimeout: node.ReceiveTimeoutFor(a.settings)}}

	h.commitDelay = openCommitDelay(server, c.StateDir(), a.Log)
	h.executor = &stepRunner{
		timeline: a.recorder, process: h.process, starts: h.process.start,
		rejoined: func(p string) { a.post(func(l *loop) { l.RejoinProgress = p }) },
	}
	h.executor.Host = &executor.Host{
		Self: c.Node, Settings: func() cluster.Settings { return a.inForce().settings }, Log: a.Log,
		Time: executor.RealTime{}, BeginSpan: a.recorder.Timed, SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex),
		Database: server, Process: h.process, OpenReplica: a.openCandidate, CommitDelay: h.commitDelay,
		Observe: h.observer.observe, Hung: h.observer.hung, WriteTimedOut: h.writesSilent.Load,
		Progress:        fenceProgress{&h.progress, h.observer.hang},
		ReplicationUser: own.Replication.User,
		Source:          h.channel.source,
		OnFenced: func(e cluster.Epoch) {
			a.post(func(l *loop) {
				l.MarkFenced(e)
				l.kick()
			})
		},
		ReportProgress: func(p string) { a.post(func(l *loop) { l.Progress = p }) },
	}

	h.openCloner(a, own)
	h.openPreheater(a)
	h.emptiness = &emptiness{log: a.Log,
		fillable: func() bool { s := a.inForce().config.ServerOf(c.Node); return len(s.Start) > 0 && len(s.Stop) > 0 },
		ask:      func(ctx context.Context) (bool, error) { return server.Empty(ctx, own.Replication.User) }}
	h.clients = openClients(a, c)
	h.probes = clientconn.NewProbes(scopeOf(c), func() bool { return h.serves(c.Node) })
	h.diverged, err = errant.Open(errant.Options{Cluster: c.Cluster, Node: c.Node, Flavor: own.Flavor,
		Program: own.Binlog, LostDir: c.LostDir(), StateDir: c.StateDir(), Database: server, Link: h.cloner.Link, Log: a.Log,
		LogLimit: func() int64 { return int64(a.inForce().config.Rejoin.KeepLog) },
		Patience: 30*time.Second + 20*a.settings.PollInterval(),
		Found:    func(errant gtid.Set, lost cluster.ErrantSummary) { a.post(func(l *loop) { l.foundLost(errant, lost) }) },
		Dropped:  func(detail string) { a.post(func(l *loop) { l.Conditions.Set(cluster.RecoveryDropped, detail) }) }})
	if err != nil {
		return err
	}
	h.executor.diverged = h.diverged
	h.executor.history = errant.OpenHistoryWatch(c.StateDir(), h.diverged.Unfinished() != "", a.Log)
	h.managedBefore = a.memory.Epoch != 0
	h.logs = &binlogfetch.Keeper{Flavor: own.Flavor, LastLog: h.diverged.LastLog,
		Process: h.process, Record: h.record, Log: a.Log}
	h.executor.logs = h.logs
	h.executor.taker = &binlogfetch.Taker{Settings: h.executor.Settings, Observe: h.executor.Observe,
		InSession: h.executor.InSession, Progressed: h.executor.ReportProgress, Encrypts: h.channel.wasEncrypted, Log: a.Log,
		Ask: func(ctx context.Context, of cluster.NodeName, q binlogfetch.Question) (io.ReadCloser, error) {
			return a.stream(ctx, of, binlogfetch.Path, q)
		}}

	return nil
}

// openPreheater prepares for keeping this server's memory like the primary's.
func (h *hostParts) openPreheater(a *Agent) {
	server, can := h.database.(preheat.Server)
	if !can || h.observes {
		return
	}
	h.heater = &preheat.Heater{Self: a.Config.Node, Server: server, Log: a.Log,
		Config: func() config.Preheat { return a.inForce().config.Preheat },
		Say:    func(p string) { a.post(func(l *loop) { l.PreheatResult = p }) },
		Ask: func(ctx context.Context, n cluster.NodeName) (io.ReadCloser, error) {
			return a.stream(ctx, n, preheat.Path, nil)
		}}
}

// read observes the server and fills in what the look itself cannot tell.
func (h *hostParts) read(ctx context.Context) (cluster.ServerFact, string, error) {
	r := h.record()
	o, err := h.executor.history.Observe(ctx, h.database.Observe, r, !h.observes && (h.managedBefore || r.Epoch != 0))
	if o.Problem != "" && o.Server.Replica.Error == "" {
		o.Server.Replica.Error = o.Problem
	}
	if err == nil {
		o.Server.Connection = h.channel.observe(o.Server)
		o.Server.ScanningBinlog = h.readsLog.Load()
		h.logs.Saw(o.Server)
		h.applier.annotate(&o.Server, r, clock.Now())
		o.Server.Empty = h.emptiness.of(ctx, o.Server)
	}
	if no, refused := errors.AsType[*flavor.Error](err); refused && !h.observes {
		// At the start of a host the agent was there first. Taken for one that hangs, the
		// server would be killed.
		h.end(no)
	}
	return o.Server, o.Tick, err
}

// harmless reports that the server cannot take writes without the gate: it was
// read back as read-only just now, or there is no process.
func (h *hostParts) harmless(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	o, err := h.database.Observe(ctx)
	if err == nil {
		return o.Server.ReadOnly
	}
	_, listens := h.process.find(ctx)
	return !listens && h.process.Gone()
}
