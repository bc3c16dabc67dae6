package realtime

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Permitted says what Enable would be granted, and enables nothing: one thread,
// which ends with the question, is real-time for an instant.
func Permitted() Granted { return Granted{Scheduling: tryScheduling(), Memory: mayLockMemory()} }

func tryScheduling() error {
	done := make(chan error, 1)
	go func() { done <- tryOnThread() }()
	return <-done
}

// tryOnThread ends while locked to its thread, and the runtime ends the thread
// with it. The main thread cannot be ended; it is kept busy while another one
// does the work.
func tryOnThread() error {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		return tryScheduling()
	}
	if err := setRR(0, Priority, 0); err != nil {
		return explainScheduling(err)
	}
	return nil
}
