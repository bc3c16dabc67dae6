package lab

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/process"
)

// runAlternating calls each function the given number of times, in the order plain, baton, baton,
// plain and so on. This order cancels out gradual changes in machine speed and needs few restarts.
// plain runs without the agents.
func (b *loadBench) runAlternating(ctx context.Context, times int, plain func(primary string) error, baton func() error) error {
	for left := times; left > 0; left -= 2 {
		if err := b.lab.withoutAgents(ctx, plain); err != nil {
			return err
		}
		for range min(left, 2) {
			if err := baton(); err != nil {
				return err
			}
		}
		if left >= 2 {
			if err := b.lab.withoutAgents(ctx, plain); err != nil {
				return err
			}
		}
	}
	return nil
}

// throughputPause precedes each run, so that the work of starting agents is not measured.
const throughputPause = 3 * time.Second

// measureThroughput measures unthrottled sysbench with plain semi-sync and with Baton.
func (b *loadBench) measureThroughput(ctx context.Context) error {
	l, o := b.lab, b.options.Sysbench
	o.Rate = 0
	measure := func(variant string) error {
		if err := sleepContext(ctx, throughputPause); err != nil {
			return err
		}
		primary, err := l.Servers.WritablePrimary(ctx)
		if err != nil {
			return err
		}
		before, err := l.Servers.unacknowledgedCommits(ctx, primary)
		if err != nil {
			return err
		}
		began, cpuBefore := time.Now(), l.agentCPUTime()
		r, err := l.Sysbench.Measure(ctx, o, b.options.Span)
		if err != nil {
			return err
		}
		agentCPU := 100 * (l.agentCPUTime() - cpuBefore).Seconds() / time.Since(began).Seconds()
		after, err := l.Servers.unacknowledgedCommits(ctx, primary)
		if err != nil {
			return err
		}
		if after != before {
			return fmt.Errorf("%s: %d commits on %s were not semi-synchronous", variant, after-before, primary)
		}
		b.recordSample(MeasureThroughput, o.script(), variant, "tps", Sample{Value: r.TPS(), AgentCPU: agentCPU, Sysbench: &r})
		return l.Replication.waitUntilSynced(ctx)
	}
	return b.runAlternating(ctx, b.options.Runs,
		func(string) error { return measure("semi-sync") },
		func() error { return measure(ManagerBaton) })
}

// agentCPUTime returns the total CPU time that the running agents have used.
func (l *Lab) agentCPUTime() (total time.Duration) {
	for _, n := range l.Nodes() {
		if p, err := l.Agents.runningProcess(agentProcessName(n)); err == nil {
			usage, _ := p.ReadUsage() // zero if the agent has just exited
			total += usage.CPU
		}
	}
	return total
}

// unacknowledgedCommits returns how many commits of a server no replica has acknowledged.
// It is an error if semi-sync is off.
func (s *Servers) unacknowledgedCommits(ctx context.Context, node string) (int, error) {
	prefix := "Rpl_semi_sync_" + s.dialect().source
	rows, err := s.queryRows(ctx, node, "SHOW GLOBAL STATUS LIKE ?", prefix+"%")
	if err != nil {
		return 0, err
	}
	status := map[string]string{}
	for _, row := range rows {
		status[row["Variable_name"]] = row["Value"]
	}
	if status[prefix+"_status"] != "ON" {
		return 0, fmt.Errorf("semi-sync is off on %s", node)
	}
	return strconv.Atoi(status[prefix+"_no_tx"])
}

// measureScript measures switchovers of an idle cluster by the minimal script and by Baton. Each
// run has two switchovers, so that the script restores the primary that the agents expect.
func (b *loadBench) measureScript(ctx context.Context) error {
	const name = "idle switchover"
	return b.runAlternating(ctx, b.options.Runs, func(primary string) error {
		other := b.lab.dataNodeAfter(primary)
		for _, move := range [][2]string{{primary, other}, {other, primary}} {
			s, err := b.measureScriptedSwitchover(ctx, move[0], move[1])
			if err != nil {
				return fmt.Errorf("scripted switchover from %s to %s: %w", move[0], move[1], err)
			}
			b.recordSample(MeasureScript, name, "script", "ms", s)
		}
		return nil
	}, func() error {
		for range 2 {
			s, err := b.measureSwitchover(ctx, false, 0)
			if err != nil {
				return err
			}
			if s.Outcome != outcomeDone {
				return fmt.Errorf("idle switchover %s: %s", s.Outcome, s.Detail)
			}
			b.recordSample(MeasureScript, name, ManagerBaton, "ms", s)
		}
		return nil
	})
}

// measureScriptedSwitchover is the counterpart of measureSwitchover for a lab without agents.
func (b *loadBench) measureScriptedSwitchover(ctx context.Context, from, to string) (s Sample, err error) {
	script, err := b.lab.openSwitchoverScript(ctx, from, to)
	if err != nil {
		return s, err
	}
	defer script.close()
	c, err := b.startClients(ctx)
	if err != nil {
		return s, err
	}
	defer c.Stop()
	span := FaultSpan{InjectedAt: c.Now()}
	if err := script.run(ctx); err != nil {
		return s, err
	}
	s.Outcome, s.TookMS = outcomeDone, milliseconds(c.Now()-span.InjectedAt)
	if err := b.awaitWrites(ctx, c, postFailoverTime); err != nil {
		return s, err
	}
	span.HealedAt = c.Now()
	journal := c.Stop()
	if err := b.lab.Replication.waitUntilSynced(ctx); err != nil {
		return s, err
	}
	v, err := b.lab.Load.evaluateAgainst(ctx, to, journal, span, MinEpochDuration)
	s.Value, s.Verdict = v.OutageMS, &v
	return s, err
}

// withoutAgents runs do on plain semi-synchronous replication, and then restores the cluster.
// The agents are killed, because a clean stop would move the primary. The servers keep their
// settings, the gates are removed, and the primary gets the VIPs without a lifetime.
func (l *Lab) withoutAgents(ctx context.Context, do func(primary string) error) error {
	if err := l.WaitSteady(ctx); err != nil {
		return err
	}
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	onAll := func(step func(node string) error) func() error {
		return func() error { return ForEachParallel(l.Nodes(), step) }
	}
	return RunSteps(
		onAll(func(n string) error { return l.Agents.signal(agentProcessName(n), unix.SIGSTOP) }), // freeze all first, so that no agent sees another die
		onAll(func(n string) error { return l.Agents.kill(ctx, agentProcessName(n)) }),
		onAll(func(n string) error {
			return process.Run(ctx, "ip", "netns", "exec", l.Network.Namespace(n), "nft", "flush", "ruleset")
		}),
		func() error { return l.VIPs.removeFrom(ctx, primary) },
		func() error { return l.VIPs.addTo(ctx, primary) },
		func() error { return l.Replication.waitUntilSynced(ctx) },
		func() error { return do(primary) },
		func() error { return l.VIPs.removeFrom(ctx, primary) },
		onAll(func(n string) error { return l.Agents.Start(ctx, n) }),
		func() error { return l.WaitSteady(ctx) },
	)
}
