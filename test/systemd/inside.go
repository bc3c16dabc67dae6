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

// initPID is the number of a host's first process, as the machine knows it.
func (h *Hosts) initPID(host string) (int, error) {
	b, err := os.ReadFile(h.path(host, "init"))
	if err != nil {
		return 0, fmt.Errorf("%s does not run: %w", host, err)
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}

// File is where this machine sees a file of a running host, sockets among them. Symbolic
// links on the way would lead astray.
func (h *Hosts) File(host, path string) (string, error) {
	pid, err := h.initPID(host)
	if err != nil {
		return "", err
	}
	return filepath.Join("/proc", strconv.Itoa(pid), "root", path), nil
}

// Command is a program to be run on a host, by root, as after a login.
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
	cmd.WaitDelay = time.Second // what it has started may keep its output open
	return cmd, nil
}

// Run has a host's shell run a script, and returns what it printed. The first command
// that fails ends it.
func (h *Hosts) Run(ctx context.Context, host, script string) (string, error) {
	return h.output(ctx, host, "bash", "-e", "-o", "pipefail", "-c", script)
}

// output is what a program on a host prints. If it fails, the end of that is part of the error.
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

// Put copies a file of this machine to a host.
func (h *Hosts) Put(ctx context.Context, host, file, path string) error {
	f, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("copy to %s: %w", host, err)
	}
	defer f.Close()
	cmd, err := h.Command(ctx, host, "sh", "-c", `mkdir -p "$(dirname "$1")" && cat >"$1"`, "put", path)
	if err != nil {
		return err
	}
	cmd.Stdin = f
	return process.RunCommand(cmd)
}
