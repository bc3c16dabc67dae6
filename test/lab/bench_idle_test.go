package lab

import (
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/process"
)

// A single outlier run must not determine the reported values.
func TestAgentUsage_ReportsMedianPerSecond(t *testing.T) {
	span := func(cpu time.Duration, switches, written, writes uint64) usageSample {
		return usageSample{seconds: 10, writes: writes, Usage: process.Usage{CPU: cpu, VoluntarySwitches: switches, BytesWritten: written,
			Resident: 50e6, Proportional: 30e6, Threads: 9}}
	}
	b := AgentUsage{samples: []usageSample{
		span(200*time.Millisecond, 5000, 700_000, 40), span(5*time.Second, 90_000, 9_000_000, 400),
		span(100*time.Millisecond, 4000, 600_000, 30),
	}}
	b.summarize()
	b.samples = nil
	if b.CPU != (Range{Min: 1, Median: 2, Max: 50}) || b.Runs != 3 || b.Seconds != 10 || b.Wakeups != 500 ||
		b.DiskKB != 70 || b.StoreWrites != 4 ||
		b.Resident != 50 || b.Proportional != 30 || b.Threads != 9 {
		t.Errorf("%+v", b)
	}
}

func TestCounterDelta_ReturnsZeroOnDecrease(t *testing.T) {
	if counterDelta(5, 3) != 2 || counterDelta(3, 5) != 0 {
		t.Errorf("got deltas %d and %d, want 2 and 0", counterDelta(5, 3), counterDelta(3, 5))
	}
}
