package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// JoinOptions are the words of `baton join`.
type JoinOptions struct {
	SetupOptions
	Invitation            string
	KeepData, ReplaceData bool
}

// Join does what `baton join` says, until the agent of this host runs.
type Join func(ctx context.Context, o JoinOptions, say func(string)) (SetUp, config.Findings, error)

func newJoinCommand(e *Env) *cobra.Command {
	var o JoinOptions
	var p patience
	cmd := &cobra.Command{
		Use: "join INVITATION|FILE", Short: "Have this host let into a cluster that runs",
		Long: `Makes this host the node that it was invited as, with what ` + "`baton node add`" + ` has printed or
written on another node. It gets the configuration, the certificate and the passwords from
the cluster, sets the database server up as ` + "`baton setup`" + ` does, has the cluster let it in,
starts the agent, and waits until the server has the cluster's data and follows.

Everything that stands in the way is reported before anything is changed. A server that has
data of its own is not touched, unless it follows the cluster already or you say what the
data is: a copy of the cluster's (--keep-data), or of no use (--replace-data).

Interrupted, it is run again and goes on where it was.`,
		Example: "  baton join k3f…@10.0.0.11,10.0.0.12\n  baton join db4.join --dry-run",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return Usage("%s takes what `baton node add` has printed on a node of the cluster", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Invitation, o.Config = strings.Join(args, ""), e.config // a terminal may have broken it into lines
			return e.join(cmd.Context(), o, p)
		},
	}

	flags := cmd.Flags()
	flags.BoolVar(&o.KeepData, "keep-data", false, "the server's data is a copy of the cluster's, such as a backup")
	flags.BoolVar(&o.ReplaceData, "replace-data", false, "put a copy of the cluster's data in the place of the server's")
	flags.BoolVar(&o.Restart, "restart-server", false, "restart a server that has data, if a setting needs it")
	flags.BoolVar(&o.DryRun, "dry-run", false, "change nothing, and tell what would be done")
	flags.StringVar(&o.Client, "client", "", "`program` that asks the server (default: mariadb or mysql)")
	flags.StringVar(&o.Defaults, "defaults-file", "",
		"option `file` with the server's administrator (default: where the program looks)")
	p.register(cmd, "wait until the node follows; --wait=false ends once its agent runs", 24*time.Hour)
	cmd.MarkFlagsMutuallyExclusive("keep-data", "replace-data")
	return cmd
}

func (e *Env) join(ctx context.Context, o JoinOptions, p patience) error {
	done, err := e.changeHost(func(say func(string)) (SetUp, config.Findings, error) { return e.wiring.Join(ctx, o, say) })
	if err != nil {
		return err
	}
	if o.DryRun || !p.wait {
		return e.answer(done, func(b *strings.Builder) {
			if o.DryRun {
				fmt.Fprintf(b, "Nothing was changed. This is what would make this host %s of cluster %s.\n", done.Node, done.Cluster)
				return
			}
			fmt.Fprintf(b, "The agent of %s runs. Once it follows, `baton status` says so.\n", done.Node)
		})
	}

	c, err := e.daemon()
	if err != nil {
		return err
	}
	defer c.Close()
	waiting, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	if err := e.awaitJoined(waiting, c, cluster.NodeName(done.Node), o.ReplaceData, e.sayStep); err != nil {
		if errors.Is(waiting.Err(), context.DeadlineExceeded) && ctx.Err() == nil {
			return fail(exitTimeout, "%s does not follow yet: %w; see `baton status`", done.Node, err)
		}
		return err
	}
	return e.answer(done, func(b *strings.Builder) {
		fmt.Fprintf(b, "%s is a node of cluster %s.\n", done.Node, done.Cluster)
	})
}

// awaitJoined waits until the node has everything, and tells what it waits for.
func (e *Env) awaitJoined(ctx context.Context, c *api.Client, n cluster.NodeName, replace bool, say func(string)) error {
	said := ""
	for {
		waits, err := e.joined(ctx, c, n, &replace)
		if err != nil || waits == "" {
			return err
		}
		if waits != said {
			said = waits
			if !strings.HasPrefix(waits, getsData) { // that step has a bar
				e.progress.set(step{text: waits})
			}
			say(Printable(waits))
		}
		select {
		case <-ctx.Done():
			return errors.New(said)
		case <-time.After(lookAgain * 10):
		}
	}
}

// joined says what a new node still waits for; nothing if it has all. What its server has is
// replaced once, if that is wanted.
func (e *Env) joined(ctx context.Context, c *api.Client, n cluster.NodeName, replace *bool) (string, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return "the agent begins", nil
	}
	i := slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return r.Name == n })
	if i < 0 || !st.HasRecord {
		return "the agent takes part in the store", nil
	}
	members, err := c.StoreMembers(ctx)
	if err != nil {
		return "the agent takes part in the store", nil
	}
	for _, m := range members {
		if m.Node == n && m.State != api.MemberVoter {
			return "the agent copies the store, and gets its vote after that", nil
		}
	}

	row := st.Nodes[i]
	switch {
	case row.Role == cluster.WitnessRole:
		return "", nil
	case st.Rejoin != nil && st.Rejoin.Node == n:
		*replace = false
		e.progress.set(rejoinStep(st))
		return getsData + OrDash(st.Rejoin.Progress), nil
	case *replace && row.Part != api.RoleUnreachable && row.Server == cluster.ServerUp:
		ask := api.OperationRequest{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinReclone, Why: "baton join --replace-data"}
		if plan, err := c.PlanRejoin(ctx, ask); err != nil || plan.Refused != "" {
			return "the server's data cannot be replaced yet: " + OrDash(plan.Refused), nil
		}
		_, err := c.Submit(ctx, ask)
		*replace = err != nil
		return "the server's data is to be replaced", nil
	case st.Rejoined != nil && st.Rejoined.Node == n && st.Rejoined.Failed != "":
		return "", fail(exitFailed, "%s has not got the cluster's data: %s. Mend that, then run `baton rejoin %s --reclone`", n,
			Printable(st.Rejoined.Failed), n)
	case row.Held != "":
		return "", fail(exitFailed, "%s is in the cluster, and does not follow: %s (docs/recover.md)", n, Printable(row.Held))
	case row.ReplError != "":
		return "replication does not work yet: " + row.ReplError, nil
	case row.Part != api.RoleReplica || !row.Receiving || row.Behind == nil:
		return "the server begins to follow " + OrDash(string(st.Primary)), nil
	case *row.Behind > caughtUp:
		return "the server catches up", nil
	}
	return "", nil
}

// getsData begins the lines about a reclone.
const getsData = "the server gets the cluster's data: "

// caughtUp is how many transactions a replica may lack to be one that follows.
const caughtUp = 100
