package realtime

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// LongestStall is for how long the host did not let a program go on that had something to do every
// millisecond, at the longest within d: under the priority that an agent gets, as far as it is permitted.
func LongestStall(d time.Duration) time.Duration {
	longest := make(chan time.Duration, 1)
	go func() { longest <- stallOnThread(d) }()
	return <-longest
}

// stallOnThread ends while locked to its thread: see tryOnThread.
func stallOnThread(d time.Duration) (longest time.Duration) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		return LongestStall(d)
	}
	_ = setRR(0, Priority, 0) // that it is refused is reported elsewhere
	pause := unix.NsecToTimespec(int64(time.Millisecond))
	for begun, last := time.Now(), time.Now(); last.Sub(begun) < d; {
		_ = unix.Nanosleep(&pause, nil) // one that is cut short is no stall
		now := time.Now()
		longest, last = max(longest, now.Sub(last)-time.Millisecond), now
	}
	return max(longest, 0)
}
