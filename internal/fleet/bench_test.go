package fleet_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/fleettest"
	"github.com/baton-db/baton/internal/platform/clock"
)

// BenchmarkFleetStatus measures the time and the peak memory of `baton fleet status` with its default
// settings. Every simulated cluster has its own CA and three agents with TLS on the loopback interface.
// In every tenth cluster, all agents accept connections and never respond. The agents run in this
// process, so they compete with the command for the CPUs.
func BenchmarkFleetStatus(b *testing.B) {
	binary := os.Getenv("BATON_BINARY")
	if binary == "" {
		b.Skip("run `make bench-fleet` for this benchmark")
	}
	for _, size := range []int{100, 500, 1000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			f := fleettest.New(b)
			for i := range size {
				c := f.Add(fmt.Sprintf("c%04d", i), apitest.HealthyCluster())
				for _, a := range []*fleettest.Agent{c.Agent, c.AddAgent(apitest.HealthyCluster()), c.AddAgent(apitest.HealthyCluster())} {
					if i%10 == 9 {
						a.Hang()
					}
				}
			}
			file := f.WriteFile()
			var slowest time.Duration
			var peak uint64
			for b.Loop() {
				began := time.Now()
				report, memory := runStatus(b, binary, file)
				slowest, peak = max(slowest, time.Since(began)), max(peak, memory)
				if report.Total != size || report.Unknown != size/10 || report.OK != size-size/10 {
					b.Fatalf("%d clusters are listed, %d as unknown and %d as ok", report.Total, report.Unknown, report.OK)
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "mean-s")
			b.ReportMetric(slowest.Seconds(), "max-s")
			b.ReportMetric(float64(peak)/1e6, "peak-MB")
		})
	}
}

// runStatus runs `baton fleet status` and returns its report and its peak resident memory in bytes. It
// reads the peak from /proc, because getrusage would include the memory of this process.
func runStatus(b *testing.B, binary, file string) (report fleet.StatusReport, peak uint64) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(b.Context(), binary, "fleet", "status", "--fleet", file, "-o", "json")
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	stop := clock.StartPeriodic(b.Context(), 5*time.Millisecond, func() {
		if p, err := procfs.NewProc(cmd.Process.Pid); err == nil {
			status, _ := p.NewStatus() // The values are zero after the process has ended.
			peak = max(peak, status.VmHWM)
		}
	})
	_ = cmd.Wait() // The exit code is 1, because some clusters are unknown.
	stop()
	if err := json.Unmarshal(stdout.Bytes(), &report); err != nil {
		b.Fatalf("%v: %s", err, &stderr)
	}
	return report, peak
}
