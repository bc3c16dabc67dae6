package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
)

type gtidFlags struct {
	watch       time.Duration
	dryRun, yes bool
}

func newGTIDCommand(e *Env) *cobra.Command {
	var o gtidFlags
	cmd := &cobra.Command{
		Use: "enable", Short: "Enable GTIDs on all MySQL servers, without a restart",
		Annotations: Properties{DatabaseOnly: true, Progress: "enabling GTIDs"}.Annotations(),
		Long: `Runs MySQL's procedure for enabling GTIDs online, while clients write. Run it on any node
when all agents run in observe mode. Each step finishes on all servers before the next
starts, and is also written to an option file. After an interruption, run it again.

With GTIDs, MySQL rejects some statements. The command first watches for them, and stops
if a client sends one. Choose a --watch that includes your batch jobs.

It refuses if a server has a source or a replica that is not a node. It cannot see a
replica that is disconnected. See docs/start/migration.md. MariaDB always uses GTIDs.`,
		Example: "  baton gtid enable --dry-run\n  baton gtid enable --watch 24h",
		Args:    NoArgs,
		RunE:    e.withAgentClient(func(ctx context.Context, c *api.Client, _ []string) error { return e.enableGTIDs(ctx, c, o) }),
	}
	cmd.Flags().DurationVar(&o.watch, "watch", time.Minute, "how long to watch for statements that violate GTID consistency; 0 skips this check")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "check the servers and show the remaining steps, without changing anything")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	return newParentCommand("gtid", "Prepare MySQL servers that replicate without GTIDs", cmd)
}

func (e *Env) enableGTIDs(ctx context.Context, c *api.Client, o gtidFlags) error {
	if o.watch < 0 {
		return UsageErrorf("--watch %s is negative: use a duration such as 10m", o.watch)
	}
	nodes, st, err := e.connectToNodes(ctx, c)
	if err != nil {
		return err
	}
	steps, err := nodes.PlanGTIDs(ctx, o.watch)
	if err != nil {
		return e.explainAdoptionError(ctx, err, exitRefused, "nothing was changed")
	}
	result := struct {
		Steps  []string `json:"steps"`
		DryRun bool     `json:"dry_run"`
	}{describeSteps(steps), o.dryRun}
	switch {
	case len(steps) == 0:
		return e.printResult(result, func(b *strings.Builder) { b.WriteString("All servers already use GTIDs.\n") })
	case st.HasRecord:
		return exitErrorf(exitRefused, "the cluster has already started: follow docs/start/migration.md#enable-gtids-manually")
	case o.dryRun:
		return e.printResult(result, func(b *strings.Builder) { printDryRunSteps(b, result.Steps) })
	}
	if err := e.askForConfirmation(o.yes, "Enable GTIDs on "+api.JoinNames(nodes.Data)+"? Any other replica of these servers will stop replicating."); err != nil {
		return err
	}
	if err := nodes.Execute(ctx, steps); err != nil {
		return e.explainAdoptionError(ctx, err, exitFailed, "the servers can stay as they are: run the command again to continue")
	}
	return e.printResult(result, func(b *strings.Builder) {
		b.WriteString("All servers use GTIDs now. Take a new backup, because they can no longer replay the older binary logs. Then run `baton adopt`.\n")
	})
}
