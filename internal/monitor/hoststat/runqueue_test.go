package hoststat

import (
	"fmt"
	"testing"
)

func TestRunQueue_IsLongOnlyUnderSustainedLoad(t *testing.T) {
	running := 2
	q := RunQueue{cpuCount: 2, readLoadAvg: func() ([]byte, error) { return fmt.Appendf(nil, "9.50 3.10 1.00 %d/412 7001\n", running), nil }}
	for i, tt := range []struct {
		running int
		long    bool
	}{{2, false}, {17, false}, {2, false}, {17, true}, {18, true}, {3, true}, {4, true}, {2, false}, {6, false}} {
		if running = tt.running; q.IsPersistentlyLong() != tt.long {
			t.Errorf("sample %d with %d runnable threads: want %t", i, running, tt.long)
		}
	}

	unreadable := RunQueue{readLoadAvg: func() ([]byte, error) { return nil, fmt.Errorf("no /proc") }}
	for range 4 {
		if unreadable.IsPersistentlyLong() {
			t.Error("an unreadable load average is reported as a long queue")
		}
	}
}
