// Package clock reads this host's monotonic clock, and provides helpers for waiting and retrying.
//
// Lease calculations use CLOCK_BOOTTIME, which keeps running while the machine is suspended, so a
// lease does not appear valid after a suspension that outlasted it. Go's monotonic time
// (CLOCK_MONOTONIC) stops during a suspension, and the wall clock can jump. Neither may be used for
// a lease.
//
// An NTP daemon that corrects a large offset also changes the rate of CLOCK_BOOTTIME, by up to one
// twelfth in the case of chrony. That is more than the lease protocol tolerates, so Now compensates
// for it.
package clock

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Now returns the time since this host booted, including suspensions. It panics if the kernel has
// no CLOCK_BOOTTIME (before Linux 2.6.39), because leases cannot work without it.
func Now() cluster.Instant {
	return cluster.Instant(slew.removeSlewFromReading(readClock(unix.CLOCK_BOOTTIME), takeSample))
}

// Clock is the monotonic clock that a component was given. The zero value is this host's clock.
type Clock func() cluster.Instant

// Now reads the clock.
func (c Clock) Now() cluster.Instant {
	if c == nil {
		return Now()
	}
	return c()
}

// KernelTimeout converts d to a timeout for a kernel timer. Kernel timers are subject to NTP
// slewing, so the result is chosen to expire no later than d from now, as measured by Now.
func KernelTimeout(d time.Duration) time.Duration { return slew.toKernelDuration(d) }

var slew slewFilter

func takeSample() clockSample {
	before, slewed, after := readClock(unix.CLOCK_MONOTONIC_RAW), readClock(unix.CLOCK_MONOTONIC), readClock(unix.CLOCK_MONOTONIC_RAW)
	return clockSample{slewed: slewed, raw: after, uncertainty: after - before}
}

// readClock uses a raw system call, because reading a clock cannot block. unix.ClockGettime would wake
// the Go runtime's monitor thread, which costs many context switches.
func readClock(id int32) time.Duration {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic(fmt.Sprintf("read clock %d: %v", id, errno))
	}
	return time.Duration(ts.Nano())
}
