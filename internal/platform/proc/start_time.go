package proc

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// clockTick is the unit of the times in proc_pid_stat(5). USER_HZ is 100 on all architectures that
// Go supports.
const clockTick = 10 * time.Millisecond

// StartTime returns the wall clock time at which a process started, to within one clock tick.
func StartTime(pid int) (time.Time, error) {
	st, err := readStat(pid)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the start time of process %d: %w", pid, err)
	}
	var uptime unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime); err != nil {
		return time.Time{}, fmt.Errorf("read the host's uptime: %w", err)
	}
	return time.Now().Add(time.Duration(st.startTicks)*clockTick - time.Duration(uptime.Nano())), nil
}
