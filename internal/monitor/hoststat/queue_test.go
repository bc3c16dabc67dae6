package hoststat

import (
	"fmt"
	"testing"
)

func TestAQueueForTheProcessors(t *testing.T) {
	running := 2
	q := Queue{processors: 2, read: func() ([]byte, error) { return fmt.Appendf(nil, "9.50 3.10 1.00 %d/412 7001\n", running), nil }}
	for i, tt := range []struct {
		running int
		long    bool
	}{{2, false}, {17, false}, {2, false}, {17, true}, {18, true}, {3, true}, {4, true}, {2, false}, {6, false}} {
		if running = tt.running; q.Long() != tt.long {
			t.Errorf("look %d, %d threads run: want %t", i, running, tt.long)
		}
	}

	none := Queue{read: func() ([]byte, error) { return nil, fmt.Errorf("no /proc") }}
	for range 4 {
		if none.Long() {
			t.Error("what cannot be read is taken for a long queue")
		}
	}
}
