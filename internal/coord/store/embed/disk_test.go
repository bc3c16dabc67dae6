package embed

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestDiskMonitor_IgnoresOneSlowWrite(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		d := newDiskMonitor("store", time.Second, nil)
		for i, write := range []struct {
			took          time.Duration
			during, after bool
		}{{time.Second, false, false}, {0, false, false}, {time.Minute, true, false}, {time.Second, false, true}, {0, true, false}} {
			d.setWriteStartTime(time.Now().Add(-write.took))
			during := d.DescribeSlowWrite()
			d.setWriteStartTime(time.Time{})
			if after := d.DescribeSlowWrite(); (during != "") != write.during || (after != "") != write.after {
				t.Errorf("write %d %+v: got %q during it, and %q after it", i, write, during, after)
			}
		}
	})
}
