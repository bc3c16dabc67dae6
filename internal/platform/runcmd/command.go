// Package runcmd runs commands that the operator has configured, such as a hook, a file check or a
// proxy reload.
//
// It starts the program directly, without a shell, and waits for it. The caller chooses the program
// and the timeout. A command that times out is killed with its whole process group before Run
// returns. Its output is reported only up to a size limit, with secrets removed.
package runcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/realtime"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Command describes a program to run.
type Command struct {
	Args []string // the program and its arguments
	// Env holds the environment as NAME=value entries. Only PATH and LANG are added to it.
	Env     []string
	Input   []byte // standard input
	Timeout time.Duration
	// Secrets are removed from the output, in addition to those from WithSecrets.
	Secrets []string
	// Quiet keeps the output out of error messages, because it may contain secrets.
	Quiet bool
}

// defaultPathEnv is the PATH entry in the environment of every command.
const defaultPathEnv = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// maxExcerptBytes limits how much of a command's output is reported.
const maxExcerptBytes = 4 << 10

// maxSecretBytes is how much output beyond maxExcerptBytes is buffered. A secret that starts before
// that limit and ends after it can then still be recognized.
const maxSecretBytes = 4 << 10

// outputWaitDelay is how long Run waits for the output to be closed after the command has exited. A
// reload may start daemons that keep it open.
const outputWaitDelay = 200 * time.Millisecond

// ErrTimeout means that the command was killed because it exceeded its timeout.
var ErrTimeout = errors.New("the command timed out and was killed")

// Run runs the command and returns the start of its output. On timeout, or when ctx is done, the
// command's whole process group is killed.
func (c Command) Run(ctx context.Context) (printed string, err error) {
	out := truncatingBuffer{limit: maxExcerptBytes + maxSecretBytes}
	return c.run(ctx, &out)
}

// maxOutputBytes limits the size of the output that Output returns.
const maxOutputBytes = 4 << 20

// Output is like Run, but returns the complete, unmodified output.
func (c Command) Output(ctx context.Context) (printed string, err error) {
	out := truncatingBuffer{limit: maxOutputBytes}
	if _, err := c.run(ctx, &out); err != nil {
		return "", err
	}
	if out.truncated {
		return "", fmt.Errorf("run %s: the output exceeds %d bytes", c.Args[0], maxOutputBytes)
	}
	return string(out.data), nil
}

func (c Command) run(ctx context.Context, out *truncatingBuffer) (printed string, err error) {
	if len(c.Args) == 0 {
		return "", errors.New("run a command: no program is given")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout, fmt.Errorf("%w (limit %s)", ErrTimeout, c.Timeout))
	defer cancel()
	program, err := lookPath(c.Args[0])
	if err != nil {
		return "", fmt.Errorf("run %s: %w", c.Args[0], err)
	}
	run := exec.CommandContext(ctx, program, c.Args[1:]...)
	run.Env, run.Dir, run.Stdout, run.Stderr = append([]string{defaultPathEnv, "LANG=C.UTF-8"}, c.Env...), "/", out, out
	if len(c.Input) > 0 {
		run.Stdin = strings.NewReader(string(c.Input))
	}
	run.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	run.Cancel = func() error { return unix.Kill(-run.Process.Pid, unix.SIGKILL) }
	run.WaitDelay = outputWaitDelay
	if err = realtime.StartAtNormalPriority(run); err == nil { // a busy script with the agent's priority would starve the host
		err = run.Wait()
	}
	printed = out.excerpt(append(secretsFromContext(ctx), c.Secrets...))
	switch {
	case errors.Is(err, exec.ErrWaitDelay): // the command succeeded, but a child keeps its output open
		return printed, nil
	case err == nil:
		return printed, nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}

	if printed != "" && !c.Quiet {
		return printed, fmt.Errorf("run %s: %w: output: %s", c.Args[0], err, printed)
	}
	return "", fmt.Errorf("run %s: %w", c.Args[0], err)
}

// Exists reports whether an executable with that name or path exists.
func Exists(name string) bool {
	path, err := lookPath(name)
	return err == nil && unix.Access(path, unix.X_OK) == nil
}

// ResolvesToFile reports whether the command name, looked up in defaultPathEnv, refers to the given
// file.
func ResolvesToFile(name, file string) bool {
	path, _ := lookPath(name) // On error, path is empty and Stat fails below.
	a, err := os.Stat(path)
	b, other := os.Stat(file)
	return err == nil && other == nil && os.SameFile(a, b)
}

// lookPath searches defaultPathEnv for a program. It ignores the agent's own PATH.
func lookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, dir := range strings.Split(strings.TrimPrefix(defaultPathEnv, "PATH="), ":") {
		if path := dir + "/" + name; unix.Access(path, unix.X_OK) == nil {
			return path, nil
		}
	}
	return "", exec.ErrNotFound
}

// truncatingBuffer is a writer that keeps the first limit bytes and discards the rest.
type truncatingBuffer struct {
	limit int

	mu        sync.Mutex
	data      []byte
	truncated bool
}

func (h *truncatingBuffer) Write(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := min(len(b), h.limit-len(h.data))
	h.data = append(h.data, b[:n]...)
	h.truncated = h.truncated || n < len(b)
	return len(b), nil
}

// excerpt returns the beginning of the output on one line, without secrets.
func (h *truncatingBuffer) excerpt(secrets []string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	// Replace secrets before truncating, so that no partial secret remains.
	text := redact.Secrets(string(h.data[:min(maxExcerptBytes+maxSecretBytes, len(h.data))]), secrets)
	if len(h.data) > maxExcerptBytes {
		text = text[:min(maxExcerptBytes, len(text))] + " …"
	}
	return strings.Join(strings.Fields(strings.ToValidUTF8(text, "?")), " ")
}
