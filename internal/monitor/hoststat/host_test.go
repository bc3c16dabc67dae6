package hoststat

import "testing"

func TestProcessorTime(t *testing.T) {
	before, after := CPU{Busy: 150, All: 1000}, CPU{Busy: 250, All: 1200}
	if p, ok := after.Percent(before); !ok || p != 50 {
		t.Errorf("%g %t, want 50", p, ok)
	}
	if _, ok := after.Percent(CPU{}); ok {
		t.Error("one reading alone says nothing")
	}
	if _, ok := before.Percent(before); ok {
		t.Error("no time has passed")
	}
	if c, err := ReadCPU(); err != nil || c.Busy <= 0 || c.All <= c.Busy {
		t.Errorf("of this host: %+v, %v", c, err)
	}
}

func TestMemoryInUse(t *testing.T) {
	if got, err := MemoryPercent(); err != nil || got <= 0 || got > 100 {
		t.Errorf("of this host: %g, %v", got, err)
	}
}
