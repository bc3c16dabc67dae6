package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
)

// daemon returns a client of the daemon that the command line means.
func (e *Env) daemon() (*api.Client, error) {
	if e.remote.server != "" {
		return e.remote.client()
	}
	if e.socket != "" {
		return api.NewClient(e.socket), nil
	}
	if socket, ok := onlySocket(e.config); ok {
		return api.NewClient(socket), nil
	}
	c, found := config.Load(e.config)
	if err := found.Err(); err != nil {
		return nil, fail(exitUsage, "find the daemon's socket: %w; or name it with --socket", err)
	}
	return api.NewClient(c.Socket()), nil
}

// runDir is where agents have their sockets, unless run_dir says otherwise.
const runDir = "/run/baton"

// onlySocket is that of the one cluster of this host, for those who may look at it and may
// not read the configuration.
func onlySocket(config string) (string, bool) {
	f, err := os.Open(config)
	if err == nil {
		_ = f.Close() // only read
	}
	if !errors.Is(err, fs.ErrPermission) {
		return "", false
	}
	all, _ := filepath.Glob(filepath.Join(runDir, "*.sock")) // the pattern is a good one
	return strings.Join(all, ""), len(all) == 1
}

type action = func(cmd *cobra.Command, args []string) error

// withDaemon is the action of a command that speaks with the daemon.
func (e *Env) withDaemon(f func(ctx context.Context, c *api.Client, args []string) error) action {
	return func(cmd *cobra.Command, args []string) error {
		c, err := e.daemon()
		if err != nil {
			return err
		}
		defer c.Close()
		defer e.followStatus(cmd, c)()
		return f(cmd.Context(), c, args)
	}
}

// show asks the daemon for a document and prints it.
func show[T any](e *Env, ask func(*api.Client, context.Context) (T, error),
	print func(*strings.Builder, T)) action {
	return e.withDaemon(func(ctx context.Context, c *api.Client, _ []string) error {
		document, err := ask(c, ctx)
		if err != nil {
			return err
		}
		return e.answer(document, func(b *strings.Builder) { print(b, document) })
	})
}

// confirm asks a person. Without a person, yes must have been given.
func (e *Env) confirm(yes bool, question string) error {
	switch {
	case yes:
		return nil
	case !e.asks:
		return Usage("nobody is there to be asked %q: add --yes, or run it on a terminal", question)
	}
	fmt.Fprintf(e.Err, "%s [y/N] ", question)
	var answer string
	// No answer is a no, and so is the end of the input.
	_, _ = fmt.Fscanln(e.in, &answer)
	e.progress.restart()
	if answer != "y" && answer != "Y" && answer != "yes" {
		return fail(exitFailed, "not confirmed; nothing was asked of the cluster")
	}
	return nil
}
