package cli

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/config"
)

// startRetryDelay is how long the agent waits before it exits after a failed host check, to slow
// down restarts by the service manager. In the meantime an interface may come up, or the operator
// may fix the server's options.
const startRetryDelay = 3 * time.Second

func sleepContext(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func newRunCommand(e *Env) *cobra.Command {
	return &cobra.Command{
		Use: "run", Short: "Run the agent on this host",
		Long: `Runs the daemon of this host: it watches the cluster, takes part in every
decision, and carries out what its host has to do. It runs as root. Without root it needs
the capabilities NET_ADMIN, NET_RAW, SYS_NICE, IPC_LOCK, KILL, SYS_PTRACE, DAC_OVERRIDE
and BPF; for copies of data CHOWN, SETUID and SETGID as well, and for a port below 1024
NET_BIND_SERVICE.

Before it touches anything it looks at the configuration, this host and its
server, and refuses to start, with code 2 and everything that it found, where it
could do harm. Under systemd that code is for a wrong file alone: what is wrong with the
host or the server may be mended without it, so it ends with 1 and is started again.
A server that is down does not keep it from starting. Use
` + "`baton config check`" + ` for the whole look, warnings included.

On SIGHUP it reads the configuration anew. What can change at run time is taken
over at once; every other change is named in the log, and waits for a restart. A
file with an error in it changes nothing.

It ends on SIGTERM and SIGINT: a primary first gives its role up, and everything
that Baton put on the host is removed.`,
		Example: "  baton run\n  baton run --config ./baton.yaml",
		Args:    NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, found := config.Load(e.config)
			if len(found.Errors()) > 0 {
				return e.reportFindings(found)
			}
			found = append(found, e.wiring.CheckStart(cmd.Context(), c)...)
			if errorCount := len(found.Errors()); errorCount > 0 {
				err := e.reportFindings(found)
				if os.Getenv("NOTIFY_SOCKET") == "" {
					return err
				}
				sleepContext(cmd.Context(), startRetryDelay)
				return exitErrorf(exitFailed, "%s on this host or its server; the service manager will retry", pluralize(errorCount, "error"))
			}
			return e.wiring.Run(cmd.Context(), c)
		},
	}
}
