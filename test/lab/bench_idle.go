package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/process"
)

// idleSettleTime is the wait before the agents' resource usage is measured. By then, startup work
// such as elections and the first garbage collection has finished.
const idleSettleTime = 5 * time.Second

// AgentUsage is the resource usage of one idle agent, including its embedded store member. Each
// value is the median of several runs.
type AgentUsage struct {
	Node         string  `json:"node"`
	Role         string  `json:"part"` // primary, replica or witness
	Profile      string  `json:"profile"`
	Load         bool    `json:"load"` // whether clients were writing during the measurement
	Runs         int     `json:"runs"`
	Seconds      float64 `json:"seconds"` // duration of each run
	CPU          Range   `json:"cpu_percent"`
	Resident     float64 `json:"resident_mb"`
	Proportional float64 `json:"proportional_mb"` // proportional set size (PSS): shared pages are split among the agents
	Threads      float64 `json:"threads"`
	StoreWrites  float64 `json:"store_writes_per_second"` // writes of facts, views and lease renewals
	Wakeups      float64 `json:"wakeups_per_second"`
	Preemptions  float64 `json:"preempted_per_second"`
	DiskKB       float64 `json:"disk_kb_per_second"`
	Machine      Machine `json:"machine"`
	samples      []usageSample
}

// usageSample is the resource usage of one agent in one run.
type usageSample struct {
	seconds float64
	process.Usage
	writes uint64
}

func (s usageSample) cpuPercent() float64 { return 100 * s.CPU.Seconds() / s.seconds }

// BenchIdle measures the resource usage of each agent in several runs of equal length. If loaded is
// true, clients write during the measurement.
func (l *Lab) BenchIdle(ctx context.Context, runs int, span time.Duration, loaded bool,
	progress io.Writer) ([]AgentUsage, error) {
	if l.Manager != ManagerBaton {
		return nil, fmt.Errorf("measuring agent resource usage requires the manager %s, not %s", ManagerBaton, l.Manager)
	}
	if err := l.WaitSteady(ctx); err != nil {
		return nil, err
	}
	machine := LocalMachine()
	st, err := l.Agents.latestStatus(ctx)
	if err != nil {
		return nil, err
	}
	if loaded {
		c, err := l.Load.Start(ctx, load.Options{})
		if err != nil {
			return nil, err
		}
		defer c.Stop()
	}

	if err := sleepContext(ctx, idleSettleTime); err != nil {
		return nil, err
	}
	var all []AgentUsage
	for _, r := range st.Nodes {
		all = append(all, AgentUsage{Node: string(r.Name), Role: string(r.RuntimeRole), Profile: l.Profile, Load: loaded,
			Machine: machine})
	}
	for run := range runs {
		if err := l.sampleUsage(ctx, all, span, string(st.Primary)); err != nil {
			return nil, fmt.Errorf("run %d of %d: %w", run+1, runs, err)
		}
		fmt.Fprintf(progress, "run %d of %d finished\n", run+1, runs)
	}

	now, err := l.Agents.latestStatus(ctx)
	if err != nil {
		return nil, err
	}
	if now.Primary != st.Primary {
		return nil, fmt.Errorf("the cluster was not idle: the primary changed from %s to %s during the measurement", st.Primary, now.Primary)
	}
	for i := range all {
		all[i].summarize()
		all[i].Machine.LoadAfter = LoadAverage()
	}
	return all, nil
}

// sampleUsage measures for the duration span and appends one sample to each AgentUsage.
func (l *Lab) sampleUsage(ctx context.Context, all []AgentUsage, span time.Duration, primary string) error {
	before, err := l.readUsageCounters(ctx, primary)
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := sleepContext(ctx, span); err != nil {
		return err
	}
	after, err := l.readUsageCounters(ctx, primary)
	if err != nil {
		return err
	}
	seconds := time.Since(begun).Seconds()
	for i := range all {
		a, b := after[all[i].Node], before[all[i].Node]
		all[i].samples = append(all[i].samples, usageSample{seconds: seconds, writes: a.writes - b.writes, Usage: process.Usage{
			CPU: a.CPU - b.CPU, VoluntarySwitches: counterDelta(a.VoluntarySwitches, b.VoluntarySwitches), InvoluntarySwitches: counterDelta(a.InvoluntarySwitches, b.InvoluntarySwitches),
			BytesWritten: a.BytesWritten - b.BytesWritten,
			Resident:     a.Resident, Proportional: a.Proportional, Threads: a.Threads,
		}})
	}
	return nil
}

// counterDelta returns a - b, or 0 if the counter decreased. A sum of per-thread counters decreases
// when a thread exits.
func counterDelta(a, b uint64) uint64 { return max(a, b) - b }

func (l *Lab) readUsageCounters(ctx context.Context, primary string) (map[string]usageSample, error) {
	all := map[string]usageSample{}
	for _, n := range l.Nodes() {
		p, err := l.Agents.runningProcess(agentProcessName(n))
		if err != nil {
			return nil, err
		}
		c, err := p.ReadUsage()
		if err != nil {
			return nil, fmt.Errorf("read the resource usage of the agent of %s: %w", n, err)
		}
		all[n] = usageSample{Usage: c}
	}
	return all, l.countStoreWrites(ctx, primary, all)
}

// countStoreWrites adds the number of store writes of each agent to all. It derives the number from
// the sequence numbers of the agent's latest values.
func (l *Lab) countStoreWrites(ctx context.Context, primary string, all map[string]usageSample) error {
	add := func(node cluster.NodeName, writes uint64) {
		s := all[string(node)]
		s.writes += writes
		all[string(node)] = s
	}
	return l.Store.withClient(ctx, primary, func(ctx context.Context, e *store.Etcd) error {
		s, err := store.New(e, clusterName, store.Options{}).Snapshot(ctx)
		if err != nil {
			return fmt.Errorf("count the writes to the store: %w", err)
		}
		for key, bad := range s.UnreadableKeys() {
			err = errors.Join(err, fmt.Errorf("count the writes to the store: %s: %w", key, bad))
		}
		for n, f := range s.Facts {
			add(n, f.Value.Seq)
		}
		for n, v := range s.Views {
			add(n, v.Value.Seq)
		}
		add(s.Lease.Value.Holder, s.Lease.Value.Seq)
		return err
	})
}

// summarize computes the result fields from the samples.
func (b *AgentUsage) summarize() {
	median := func(of func(usageSample) float64) float64 { return rangeOf(b.samples, of).Median }
	perSecond := func(of func(usageSample) uint64) float64 {
		return median(func(s usageSample) float64 { return float64(of(s)) / s.seconds })
	}
	const mb = 1e6
	b.Runs = len(b.samples)
	b.Seconds = math.Round(median(func(s usageSample) float64 { return s.seconds })*10) / 10
	b.CPU = rangeOf(b.samples, usageSample.cpuPercent)
	b.Resident = median(func(s usageSample) float64 { return float64(s.Resident) / mb })
	b.Proportional = median(func(s usageSample) float64 { return float64(s.Proportional) / mb })
	b.Threads = median(func(s usageSample) float64 { return float64(s.Threads) })
	b.StoreWrites = perSecond(func(s usageSample) uint64 { return s.writes })
	b.Wakeups = perSecond(func(s usageSample) uint64 { return s.VoluntarySwitches })
	b.Preemptions = perSecond(func(s usageSample) uint64 { return s.InvoluntarySwitches })
	b.DiskKB = perSecond(func(s usageSample) uint64 { return s.BytesWritten }) / 1000
}

// sleepContext waits for d, or until ctx is cancelled.
func sleepContext(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
