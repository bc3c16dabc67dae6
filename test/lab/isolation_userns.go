package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// UserNamespaceCommand is the hidden `baton lab` command that calls RunUserNamespaceTask.
const UserNamespaceCommand = "in-user-namespace"

// A userNamespaceTask is the work of a child process in a new user namespace. The lab itself cannot
// enter one, because the kernel refuses that to a process with several threads.
type userNamespaceTask struct {
	Demo      demo
	ProbeOnly bool
}

// start runs the task in a child process, and waits until that has removed its lab and exited.
func (t userNamespaceTask) start(ctx context.Context, out io.Writer) error {
	request, err := json.Marshal(t)
	if err != nil {
		return err
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, t.Demo.Options.Binary, "lab", UserNamespaceCommand, "-o", "json")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(request), out, &stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	if err := cmd.Start(); errors.Is(err, syscall.ENOSPC) {
		return errors.New("create a user namespace: a limit in /proc/sys/user forbids it")
	} else if err != nil {
		return fmt.Errorf("create a user namespace: %w", err)
	}
	if err = cmd.Wait(); err == nil {
		return nil
	}
	var failure struct{ Error string }
	if json.Unmarshal(stderr.Bytes(), &failure) == nil {
		return errors.New(failure.Error)
	}
	return fmt.Errorf("run the lab in a user namespace: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
}

// RunUserNamespaceTask reads a task from in and runs it. It is called in the child process.
func RunUserNamespaceTask(ctx context.Context, in io.Reader, out io.Writer) error {
	var t userNamespaceTask
	if err := json.NewDecoder(in).Decode(&t); err != nil {
		return fmt.Errorf("read the task from `baton lab demo`: %w", err)
	}
	uids, _ := os.ReadFile("/proc/self/uid_map")
	if f := strings.Fields(string(uids)); len(f) != 3 || f[2] != "1" { // never hide the machine's /run
		return errors.New("this process is not in the user namespace of a lab; use `baton lab demo`")
	}
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, "mode=0755"); err != nil { // for /run/netns
		return fmt.Errorf("mount a private /run: %w", err)
	}
	if !t.ProbeOnly {
		return t.Demo.runHere(ctx, out)
	}
	if _, err := os.Stat(t.Demo.Options.Binary); err != nil {
		return fmt.Errorf("the private /run hides the programs: %w", err)
	}
	return probeNamespaces(ctx, t.Demo.Options)
}
