package realtime

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// CheckPermissions reports what Enable would be granted, without enabling anything. Only one
// temporary thread briefly runs with real-time priority.
func CheckPermissions() Permissions {
	return Permissions{Scheduling: tryScheduling(), Memory: checkMemoryLockAllowed()}
}

func tryScheduling() error {
	done := make(chan error, 1)
	go func() { done <- tryOnThread() }()
	return <-done
}

// tryOnThread tries to set real-time priority on the current thread. It returns while still locked
// to the thread, so the runtime terminates the thread. The main thread cannot be terminated, so it
// stays locked while another thread runs the check.
func tryOnThread() error {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		return tryScheduling()
	}
	if err := setRoundRobinPriority(0, Priority, 0); err != nil {
		return explainSchedulingError(err)
	}
	return nil
}
