package dbhost

import (
	"context"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/proc"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// startProgramNamed returns once the program runs, because its arguments appear in /proc only then.
func startProgramNamed(t *testing.T, name string) proc.ID {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo; kill -STOP $$", "/usr/sbin/mysqld")
	cmd.Args[0] = name
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		t.Cleanup(func() { _ = cmd.Wait() })
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
	return proc.ID{PID: cmd.Process.Pid}
}

// crashingPrimary is a lossless primary whose crash handler starts.
type crashingPrimary struct {
	id      proc.ID
	record  cluster.Record
	fact    cluster.Fact
	states  []proc.State
	mayKill bool
}

// watch reports the states to a serverProcess, and returns the channel that gets its signals.
func (c *crashingPrimary) watch(t *testing.T) (*serverProcess, chan syscall.Signal) {
	p, events, signals := newFakeProcess(nil), make(chan proc.Event), make(chan syscall.Signal, 10)
	t.Cleanup(func() { close(events) })
	p.self, p.mayKill = "db1", func() bool { return c.mayKill }
	p.clusterState = func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
		return c.record, map[cluster.NodeName]cluster.Fact{"db1": c.fact}
	}
	p.platform.FindProcess = func(context.Context, string) (proc.ID, error) { return c.id, nil }
	p.platform.WatchProcess = func(context.Context, proc.ID, func() time.Duration) (<-chan proc.Event, error) { return events, nil }
	p.platform.WaitForFileRemoval = func(context.Context, string) error { return errUnknownCause }
	p.platform.SignalProcess = func(_ proc.ID, s syscall.Signal) error { signals <- s; return nil }
	p.find(t.Context())
	go p.watch(t.Context(), c.id)
	for _, s := range c.states {
		events <- proc.Event{Kind: s}
	}
	synctest.Wait()
	return p, signals
}

func TestCrashHandler_CountsAsExitOnlyIfNoWriteCanBeConfirmed(t *testing.T) {
	server, wrapper := startProgramNamed(t, "/usr/sbin/mysqld"), startProgramNamed(t, "mysqld_safe")
	loader := startProgramNamed(t, "/lib64/ld-linux-x86-64.so.2")
	then := func(s ...proc.State) func(*crashingPrimary) {
		return func(c *crashingPrimary) { c.states = append(c.states, s...) }
	}
	for name, tt := range map[string]struct {
		edit                func(*crashingPrimary)
		isExiting, isKilled bool
	}{
		"stuck handler":      {then(), true, true},
		"core dump":          {then(proc.Exiting), true, false},
		"debugger":           {then(proc.Stopped), true, false},
		"debugger has ended": {then(proc.Stopped, proc.Crashing), true, true},
		"kill_hung is off":   {func(c *crashingPrimary) { c.mayKill = false }, true, false},
		"pause":              {func(c *crashingPrimary) { c.record.Paused = &cluster.Pause{} }, true, false},
		"dynamic loader":     {func(c *crashingPrimary) { c.id = loader }, true, true},
		"wrapper":            {edit: func(c *crashingPrimary) { c.id = wrapper }},
		"unknown series":     {edit: func(c *crashingPrimary) { c.fact.Server.Version = "8.40.1" }},
		"start":              {edit: func(c *crashingPrimary) { c.fact.Server.State = cluster.ServerStarting }},
		"replica":            {edit: func(c *crashingPrimary) { c.record.Primary = "db2" }},
		"switchover":         {edit: func(c *crashingPrimary) { c.record.Phase = cluster.PhaseHandoff }},
		"empty ack set":      {edit: func(c *crashingPrimary) { c.record.Quorums[0].Members = nil }},
		"asynchronous":       {edit: func(c *crashingPrimary) { c.fact.Server.SemiSyncSource.Enabled = false }},
		"released commits":   {edit: func(c *crashingPrimary) { c.fact.Commits.Gap = cluster.GapReleased }},
		"outside replica":    {edit: func(c *crashingPrimary) { c.fact.Commits.ForeignAcks = true }},
		"no gate": {edit: func(c *crashingPrimary) {
			c.fact.Conditions = []cluster.Condition{{Reason: cluster.FirewallGateUnavailable}}
		}},
	} {
		c := crashingPrimary{id: server, mayKill: true, states: []proc.State{proc.Crashing},
			record: cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
				Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2"}}}},
			fact: cluster.Fact{Node: "db1", ServingEpoch: 5, Server: cluster.ServerFact{State: cluster.ServerUp,
				Flavor: flavor.MySQL, Version: "8.4.2", SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}}}
		tt.edit(&c)
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			p, signals := c.watch(t)
			p.find(t.Context()) // the server still listens and answers
			var state cluster.ServerState
			o := &serverObserver{process: p, pid: p.pid, log: p.log, readSlot: make(chan struct{}, 1),
				clock: func() cluster.Instant { return 1 }, hangTimeout: func() time.Duration { return time.Second },
				read:   func(context.Context) (cluster.ServerFact, string, error) { return c.fact.Server, "", nil },
				report: func(s cluster.ServerFact, _ cluster.Instant) { state = s.State }}
			_, err := o.observe(t.Context())
			if (state == cluster.ServerExiting) != tt.isExiting || (err != nil) != tt.isExiting || p.Alive() == tt.isExiting || p.HasExited() {
				t.Errorf("%s: state: %s, error: %v, alive: %t, exited: %t", name, state, err, p.Alive(), p.HasExited())
			}
			if time.Sleep(reconcile.CrashReportTimeout - time.Second); len(signals) > 0 {
				t.Errorf("%s: the server is killed during its report", name)
			}
			if time.Sleep(reconcile.CrashReportTimeout); (len(signals) > 0) != tt.isKilled {
				t.Errorf("%s: the server got %d signals", name, len(signals))
			}
		})
	}
}
