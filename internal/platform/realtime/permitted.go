package realtime

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// CheckPermissions reports whether the host permits real-time scheduling and memory locking,
// without enabling either. Only one temporary thread briefly runs with real-time priority.
func CheckPermissions() Permissions {
	return Permissions{Scheduling: tryRealtimeScheduling(), Memory: checkMemoryLockAllowed()}
}

func tryRealtimeScheduling() error {
	done := make(chan error, 1)
	go func() { done <- tryRealtimeOnLockedThread() }()
	return <-done
}

// tryRealtimeOnLockedThread tries to set real-time priority on the current thread. It returns while still locked
// to the thread, so the runtime terminates the thread. The main thread cannot be terminated, so it
// stays locked while another thread runs the check.
func tryRealtimeOnLockedThread() error {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		return tryRealtimeScheduling()
	}
	if err := setRoundRobinPriority(0, Priority, 0); err != nil {
		return explainSchedulingError(err)
	}
	return nil
}
