package process

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// remainingExecsEnvVar turns the test binary into a process that re-executes itself so many times.
const remainingExecsEnvVar = "BATON_TEST_REMAINING_EXECS"

func init() {
	remaining, err := strconv.Atoi(os.Getenv(remainingExecsEnvVar))
	if err != nil {
		return
	}
	if remaining == 0 {
		os.Stdout.WriteString("done")
		os.Exit(0)
	}
	os.Setenv(remainingExecsEnvVar, strconv.Itoa(remaining-1))
	runtime.LockOSThread() // keeps the next goroutine off the main thread
	failed := make(chan error)
	go func() { failed <- syscall.Exec(os.Args[0], os.Args, os.Environ()) }()
	panic(<-failed)
}

// Both `baton lab` and an upgraded agent call execve, and Go may do that on any thread.
func TestIsAlive_StaysTrueDuringExecFromOtherThread(t *testing.T) {
	lab := t.TempDir()
	log := filepath.Join(lab, "log")
	p, err := Start(Spec{LabDir: lab, Name: "exec", Args: []string{os.Args[0]}, Log: log, Env: []string{remainingExecsEnvVar + "=100"}})
	if err != nil {
		t.Fatal(err)
	}
	for p.IsAlive() {
	}
	if output, err := os.ReadFile(log); string(output) != "done" {
		t.Errorf("IsAlive returned false before the process finished; output %q, error %v", output, err)
	}
	if err := p.Kill(t.Context()); err != nil {
		t.Error(err)
	}
}
