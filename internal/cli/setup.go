package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/config"
)

// SetupOptions are the words of `baton setup`.
type SetupOptions struct {
	From, Config     string
	Client, Defaults string
	Restart, DryRun  bool
}

// SetUp is what `baton setup` did, or would do.
type SetUp struct {
	Cluster string   `json:"cluster"`
	Node    string   `json:"node"`
	Steps   []string `json:"steps"`
}

func newSetupCommand(e *Env) *cobra.Command {
	var o SetupOptions
	cmd := &cobra.Command{
		Use:   "setup [DIRECTORY]",
		Short: "Make this host a node of a cluster",
		Long: `Makes this host what ` + "`baton init`" + ` has foreseen for it. DIRECTORY is that of its node,
or that of the whole cluster, of which this host's own node is taken. Without it the
files are in /etc/baton already.

It puts the files into /etc/baton, writes an option file for the database server, sets
what can be set while the server runs, makes Baton's accounts, and starts the agent.
A server that has no data yet is restarted where that is needed; one that has data
only with --restart-server.

Everything that stands in the way is reported before anything is changed, and what is
done already is not done again. The server is asked as its administrator does it, with
the program mariadb or mysql.`,
		Example: "  baton setup baton-shop\n  baton setup db2 --dry-run",
		Args:    takes(0, 1, "%s takes one directory, got %d"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				o.From = args[0]
			}
			o.Config = e.config
			return e.setup(cmd.Context(), o)
		},
	}

	cmd.Flags().BoolVar(&o.Restart, "restart-server", false, "restart a server that has data, if a setting needs it")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "change nothing, and tell what would be done")
	cmd.Flags().StringVar(&o.Client, "client", "", "`program` that asks the server (default: mariadb or mysql)")
	cmd.Flags().StringVar(&o.Defaults, "defaults-file", "",
		"option `file` with the server's administrator (default: where the program looks)")
	return cmd
}

func (e *Env) setup(ctx context.Context, o SetupOptions) error {
	done, err := e.changeHost(func(say func(string)) (SetUp, config.Findings, error) { return e.wiring.Setup(ctx, o, say) })
	if err != nil {
		return err
	}
	return e.answer(done, func(b *strings.Builder) {
		text := "This host is %s of cluster %s. Once the agents of all nodes run, see `baton status`.\n"
		if o.DryRun {
			text = "Nothing was changed. This is what would make this host %s of cluster %s.\n"
		}
		fmt.Fprintf(b, text, done.Node, done.Cluster)
	})
}

// Setup does what `baton setup` says.
type Setup func(ctx context.Context, o SetupOptions, say func(string)) (SetUp, config.Findings, error)

// changeHost makes this host a node, and tells each step. What stands in the way is reported
// before anything is changed.
func (e *Env) changeHost(change func(say func(step string)) (SetUp, config.Findings, error)) (SetUp, error) {
	done, found, err := change(func(text string) {
		e.progress.set(step{text: text})
		e.sayStep(text)
	})
	if bad := len(found.Errors()); bad > 0 {
		e.printFindings(e.Out, found)
		return done, Usage("nothing was changed: %s", count(bad, "error"))
	}
	if err != nil {
		return done, fail(exitFailed, "%w", err)
	}
	e.printFindings(e.Err, found)
	return done, nil
}

// sayStep tells people what is being done; a program reads the result alone.
func (e *Env) sayStep(step string) {
	if !e.JSON() {
		fmt.Fprintln(e.Out, "  "+step)
	}
}
