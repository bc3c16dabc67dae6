package embed_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

// leaseEnv is the environment variable that makes a member process generate the writes of an agent.
// Its value is the lease duration.
const leaseEnv = "BATON_TEST_LEASE"

// actAsAgent generates the store load of an agent in an idle cluster. Each node watches all keys
// and writes a fact and a view every second. The primary renews its lease four times per lease
// duration.
func actAsAgent(m *embed.Member, self cluster.NodeName, lease time.Duration) {
	ctx := context.Background()
	s := store.New(m.Backend(), "shop", store.Options{})
	go func() {
		for range s.Watch(ctx, 0) {
		}
	}()
	rev, _ := s.SwapRecord(ctx, 0, nil, cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 1,
		Phase: cluster.PhaseSteady, Primary: "db1"})
	renew, beat := time.NewTicker(lease/4), time.NewTicker(time.Second)
	for seq := uint64(1); ; seq++ {
		var err error
		select {
		case <-renew.C:
			if rev != 0 { // this node won the swap, so it is the primary
				_, err = s.RenewLease(ctx, rev, cluster.Lease{SchemaVersion: cluster.SchemaVersion, Epoch: 1, Holder: self, Seq: seq})
			}
		case <-beat.C:
			if _, err = s.PutNodeFact(ctx, cluster.Fact{Schema: cluster.SchemaVersion, Node: self, Seq: seq,
				Build: strings.Repeat("x", 1000)}); err == nil {
				_, err = s.PutProbeResults(ctx, cluster.View{Schema: cluster.SchemaVersion, Observer: self, Seq: seq,
					Agent: strings.Repeat("x", 500)})
			}
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return
		}
	}
}

// BenchmarkIdle measures the resource usage of a member in an idle cluster, without and with the
// agents' writes. It reports the maximum of three processes over 20 s. Run it with -benchtime 1x.
func BenchmarkIdle(b *testing.B) {
	for _, c := range []struct{ heartbeat, election, lease time.Duration }{
		{20 * time.Millisecond, 200 * time.Millisecond, 750 * time.Millisecond},
		{50 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second},
		{100 * time.Millisecond, time.Second, 10 * time.Second},
	} {
		b.Run(fmt.Sprintf("heartbeat=%s", c.heartbeat), func(b *testing.B) { measureIdle(b, c.heartbeat, c.election, "") })
		b.Run(fmt.Sprintf("heartbeat=%s,lease=%s", c.heartbeat, c.lease), func(b *testing.B) {
			measureIdle(b, c.heartbeat, c.election, leaseEnv+"="+c.lease.String())
		})
	}
}

func measureIdle(b *testing.B, heartbeat, election time.Duration, env string) {
	const settle, span = 5 * time.Second, 20 * time.Second
	n := newTestCluster(b)
	var all []*nodeProcess
	for _, name := range nodeNames {
		o := n.options(name)
		o.HeartbeatInterval, o.ElectionTimeout = heartbeat, election
		all = append(all, startNodeProcess(b, o, env))
	}

	for _, p := range all {
		p.expectLine(b, "ready")
	}
	<-time.After(settle)
	before := make([]time.Duration, len(all))
	for i, p := range all {
		before[i] = cpuTime(b, p.cmd.Process.Pid)
	}
	<-time.After(span)
	var most, all3 time.Duration
	var resident float64
	for i, p := range all {
		took := cpuTime(b, p.cmd.Process.Pid) - before[i]
		most, all3 = max(most, took), all3+took
		resident = max(resident, residentMB(b, p.cmd.Process.Pid))
	}

	b.ReportMetric(100*most.Seconds()/span.Seconds(), "%core-most")
	b.ReportMetric(100*all3.Seconds()/span.Seconds()/float64(len(all)), "%core-mean")
	b.ReportMetric(resident, "MB-resident")
	b.ReportMetric(0, "ns/op")
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(b *testing.B, pid int) time.Duration {
	b.Helper()
	p, err := procfs.NewProc(pid)
	if err != nil {
		b.Fatal(err)
	}
	stat, err := p.Stat()
	if err != nil {
		b.Fatal(err)
	}
	return time.Duration(stat.CPUTime() * float64(time.Second))
}

// residentMB returns the resident memory of a process in MB.
func residentMB(b *testing.B, pid int) float64 {
	b.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(raw), "VmRSS:")
	kb, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		b.Fatal(err)
	}
	return float64(kb) / 1024
}
