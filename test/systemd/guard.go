package systemd

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// guardVar has the program that is started by Guard know what to remove.
const guardVar = "BATON_STOCK_GUARD"

// Guarded begins main of a program that makes hosts, and returns a directory for them:
// they are removed when the program has ended, whatever it died of. A second process of
// the same program waits for that, and does not return from here.
func Guarded() (dir string, err error) {
	if of := os.Getenv(guardVar); of != "" {
		io.Copy(io.Discard, os.Stdin) //nolint:errcheck // it ends when the first process does
		os.Exit(removeAll(of))
	}
	fail := func(err error) (string, error) { return "", fmt.Errorf("prepare for hosts: %w", err) }
	self, err := os.Executable()
	if err != nil {
		return fail(err)
	}
	if dir, err = os.MkdirTemp("", "bstock"); err != nil {
		return fail(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), guardVar+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what kills the first one shall not kill it
	if _, err := cmd.StdinPipe(); err != nil {           // the kernel closes it when this process ends
		return fail(err)
	}
	if err := cmd.Start(); err != nil {
		return fail(err)
	}
	go cmd.Wait() //nolint:errcheck // it keeps the pipe, which would be garbage otherwise
	return dir, nil
}

// removeAll takes away all hosts that are left below a directory, and the directory.
func removeAll(dir string) (status int) {
	states, err := filepath.Glob(filepath.Join(dir, "*", stateFile))
	if err != nil {
		return 1
	}
	for _, s := range states {
		h, err := Open(filepath.Dir(s))
		if err != nil || h.Down(context.Background()) != nil {
			status = 1
		}
	}
	if status == 0 && os.RemoveAll(dir) != nil {
		status = 1
	}
	return status
}
