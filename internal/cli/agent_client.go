package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
)

// agentClient returns a client for the agent that the flags or the configuration select.
func (e *Env) agentClient() (*api.Client, error) {
	if e.remote.server != "" {
		return e.remote.newClient()
	}
	if e.socket != "" {
		return api.NewClient(e.socket), nil
	}
	if socket, ok := e.findSocketWithoutConfig(); ok {
		return api.NewClient(socket), nil
	}
	c, found := config.Load(e.config)
	if err := found.Err(); err != nil {
		return nil, exitErrorf(exitUsage, "find the agent's socket: %w; or specify it with --socket", err)
	}
	return api.NewClient(c.SocketPath()), nil
}

// defaultRunDir is the directory of the agents' sockets unless run_dir is set.
const defaultRunDir = "/run/baton"

// findSocketWithoutConfig finds the agent's socket for a user who has no permission to read the
// configuration. It looks for the socket of the selected cluster, or for any agent socket if no
// cluster is selected. It returns false if it does not find exactly one socket, or if opening the
// configuration does not fail with a permission error.
func (e *Env) findSocketWithoutConfig() (string, bool) {
	f, err := os.Open(e.config)
	if err == nil {
		_ = f.Close() // The file was only opened for reading, so the error is irrelevant.
	}
	if !errors.Is(err, fs.ErrPermission) {
		return "", false
	}
	all, _ := filepath.Glob(filepath.Join(defaultRunDir, cmp.Or(e.cluster.name, "*")+".sock")) // Glob cannot fail, because the pattern is valid.
	return strings.Join(all, ""), len(all) == 1
}

type runFunc = func(cmd *cobra.Command, args []string) error

// withAgentClient returns a RunE function that calls f with a client for the agent.
func (e *Env) withAgentClient(f func(ctx context.Context, c *api.Client, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		c, err := e.agentClient()
		if err != nil {
			return err
		}
		defer c.Close()
		if err := e.checkAgentBelongsToCluster(cmd.Context(), c); err != nil {
			return e.addRemedyIfAgentIsDown(err)
		}
		defer e.trackProgressFromStatus(cmd, c)()
		return e.addRemedyIfAgentIsDown(f(cmd.Context(), c, args))
	}
}

// addRemedyIfAgentIsDown names the next command if no process listens on the local agent's socket.
func (e *Env) addRemedyIfAgentIsDown(err error) error {
	if e.remote.server == "" && errors.Is(err, api.ErrUnreachable) && (errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("%w; see `systemctl status baton`, or run `baton status` on another node", err)
	}
	return err
}

// newFetchAndPrintRunFunc returns a RunE function that fetches a document from the agent and prints
// it.
func newFetchAndPrintRunFunc[T any](e *Env, fetch func(*api.Client, context.Context) (T, error),
	print func(*strings.Builder, T)) runFunc {
	return e.withAgentClient(func(ctx context.Context, c *api.Client, _ []string) error {
		document, err := fetch(c, ctx)
		if err != nil {
			return err
		}
		return e.printResult(document, func(b *strings.Builder) { print(b, document) })
	})
}

// askForConfirmation asks the user for confirmation unless yes is set. Without a terminal it
// returns a usage error.
func (e *Env) askForConfirmation(yes bool, question string) error {
	switch {
	case yes:
		return nil
	case !e.interactive:
		return UsageErrorf("cannot ask %q without a terminal: add --yes, or run the command on a terminal", question)
	}
	fmt.Fprintf(e.Err, "%s [y/N] ", question)
	var answer string
	// An empty answer or the end of input means no.
	_, _ = fmt.Fscanln(e.in, &answer)
	e.progress.resetTimer()
	if answer != "y" && answer != "Y" && answer != "yes" {
		return exitErrorf(exitFailed, "not confirmed; no request was sent to the cluster")
	}
	return nil
}
