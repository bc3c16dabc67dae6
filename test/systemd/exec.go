package systemd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab/process"
)

// initPID returns the PID of a host's init process in this machine's PID namespace.
func (h *Hosts) initPID(host string) (int, error) {
	b, err := os.ReadFile(h.path(host, "init"))
	if err != nil {
		return 0, fmt.Errorf("host %s is not running: %w", host, err)
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}

// FilePath returns the path on this machine of a file or socket inside a running host. Symbolic
// links in path do not resolve correctly.
func (h *Hosts) FilePath(host, path string) (string, error) {
	pid, err := h.initPID(host)
	if err != nil {
		return "", err
	}
	return filepath.Join("/proc", strconv.Itoa(pid), "root", path), nil
}

// Command returns a command that runs on a host as root, with the environment of a login shell.
func (h *Hosts) Command(ctx context.Context, host string, args ...string) (*exec.Cmd, error) {
	pid, err := h.initPID(host)
	if err != nil {
		return nil, err
	}
	inside := []string{"--target", strconv.Itoa(pid), "--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup", "--root",
		"--wd=" + fmt.Sprintf("/proc/%d/root/root", pid)}
	cmd := exec.CommandContext(ctx, "nsenter", append(inside, args...)...)
	cmd.Env = []string{"HOME=/root", "USER=root", "LOGNAME=root", "SHELL=/bin/bash", "LANG=C.UTF-8", "TERM=dumb",
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.WaitDelay = time.Second // child processes may keep the output pipe open
	return cmd, nil
}

// Run runs a shell script on a host and returns its output. The script stops at the first failing
// command.
func (h *Hosts) Run(ctx context.Context, host, script string) (string, error) {
	return h.output(ctx, host, "bash", "-e", "-o", "pipefail", "-c", script)
}

// output runs a program on a host and returns its output. On failure, the error includes the last
// lines of the output.
func (h *Hosts) output(ctx context.Context, host string, args ...string) (string, error) {
	cmd, err := h.Command(ctx, host, args...)
	if err != nil {
		return "", err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w\n%s", host, args[len(args)-1], err, lastLines(out, 40))
	}
	return string(out), err
}

// CopyFile copies a file from this machine to a host. It syncs the file, so that a later PowerOff
// does not lose it.
func (h *Hosts) CopyFile(ctx context.Context, host, file, path string) error {
	f, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("copy to %s: %w", host, err)
	}
	defer f.Close()
	cmd, err := h.Command(ctx, host, "sh", "-c", `mkdir -p "$(dirname "$1")" && cat >"$1" && sync -f "$1"`, "put", path)
	if err != nil {
		return err
	}
	cmd.Stdin = f
	return process.RunCommand(cmd)
}
