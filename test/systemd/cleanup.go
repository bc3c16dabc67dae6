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

// cleanupDirEnv is the environment variable that tells the cleanup process which directory to
// remove.
const cleanupDirEnv = "BATON_STOCK_GUARD"

// StartCleanupProcess returns a directory for test hosts, which are removed when this program exits
// for any reason. Call it at the start of main. It starts a second instance of the program that
// waits for the exit and cleans up. In that instance, the call does not return.
func StartCleanupProcess() (dir string, err error) {
	if of := os.Getenv(cleanupDirEnv); of != "" {
		io.Copy(io.Discard, os.Stdin) //nolint:errcheck // the copy only waits for the parent process to exit
		os.Exit(removeAllHosts(of))
	}
	fail := func(err error) (string, error) {
		return "", fmt.Errorf("start the cleanup process for test hosts: %w", err)
	}
	self, err := os.Executable()
	if err != nil {
		return fail(err)
	}
	if dir, err = os.MkdirTemp("", "bstock"); err != nil {
		return fail(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), cleanupDirEnv+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // new session, so that signals to the parent's group do not kill it
	if _, err := cmd.StdinPipe(); err != nil {           // the kernel closes the pipe when this process exits
		return fail(err)
	}
	if err := cmd.Start(); err != nil {
		return fail(err)
	}
	go cmd.Wait() //nolint:errcheck // Wait only keeps the pipe from being garbage collected
	return dir, nil
}

// removeAllHosts removes all remaining hosts below dir, and then dir itself. It returns an exit
// status.
func removeAllHosts(dir string) (status int) {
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
