package hoststat

import "testing"

func TestCPUTimes_ComputesUsagePercent(t *testing.T) {
	before, after := CPUTimes{Busy: 150, Total: 1000}, CPUTimes{Busy: 250, Total: 1200}
	if p, ok := after.UsagePercent(before); !ok || p != 50 {
		t.Errorf("%g %t, want 50", p, ok)
	}
	if _, ok := after.UsagePercent(CPUTimes{}); ok {
		t.Error("got a result from a single reading")
	}
	if _, ok := before.UsagePercent(before); ok {
		t.Error("got a result although no time has passed")
	}
	if c, err := ReadCPU(); err != nil || c.Busy <= 0 || c.Total <= c.Busy {
		t.Errorf("ReadCPU() = %+v, %v", c, err)
	}
}

func TestMemoryUsagePercent_ReturnsValidPercentage(t *testing.T) {
	if got, err := MemoryUsagePercent(); err != nil || got <= 0 || got > 100 {
		t.Errorf("MemoryUsagePercent() = %g, %v", got, err)
	}
}
