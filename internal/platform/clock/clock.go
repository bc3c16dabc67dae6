// Package clock reads this host's monotonic clock.
//
// Baton's lease arithmetic runs on CLOCK_BOOTTIME, which goes on while the
// machine is suspended: a lease must not look valid after a suspension that
// was longer than it. Go's own monotonic time (CLOCK_MONOTONIC) stands still
// then, and the wall clock jumps; neither may be used for a lease.
//
// An NTP daemon that removes a large offset also changes the rate of CLOCK_BOOTTIME, chrony by
// up to a twelfth. That is more than the lease protocol allows, so Now takes it out again.
package clock

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Now returns the time since this host booted, suspension included.
// It panics where the kernel has no CLOCK_BOOTTIME (before Linux 2.6.39):
// without it no lease can be held at all.
func Now() cluster.Instant {
	return cluster.Instant(slew.correct(read(unix.CLOCK_BOOTTIME), takeSample))
}

// KernelTimeout returns the timeout with which a timer of the kernel, which is slewed, expires
// no later than d from now on the clock of Now.
func KernelTimeout(d time.Duration) time.Duration { return slew.onKernelClock(d) }

var slew slewFilter

func takeSample() sample {
	before, slewed, after := read(unix.CLOCK_MONOTONIC_RAW), read(unix.CLOCK_MONOTONIC), read(unix.CLOCK_MONOTONIC_RAW)
	return sample{slewed: slewed, raw: after, spread: after - before}
}

func read(id int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		panic(fmt.Sprintf("read clock %d: %v", id, err))
	}
	return time.Duration(ts.Nano())
}
