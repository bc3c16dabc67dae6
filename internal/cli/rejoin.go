package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// rejoinFlags are what a person may say of a rejoin.
type rejoinFlags struct {
	rewind, reclone, hold bool
	asIs, all             bool
	from                  string
	drop, force, yes      bool
	dryRun                bool
	patience
	why string
}

func newRejoinCommand(e *Env) *cobra.Command {
	var f rejoinFlags
	cmd := &cobra.Command{
		Use: "rejoin {NODE | --all}", Short: "Give a node back to the cluster that cannot simply follow",
		Long: `Brings a node back whose server has transactions that the primary does not have,
or whose data is lost, or that is new:

  --rewind    undo what only this server has, then follow (MariaDB)
  --reclone   copy another server's data in place of its own, then follow; the
              data directory may be empty, or the server broken
  --hold      leave it as it is, and call off what is under way
  --as-is     after a changed GTID history that you have repaired yourself: follow
              from the server's present position, without comparing the data

Without any of them the configuration says how (rejoin.*). A reclone never touches
the primary, takes its data from a replica if there is one, leaves the old data as
it was until the copy is whole, and keeps it beside the new one unless --drop-old
is given.

With --all, every node that replication cannot bring up to date is recloned, one at
a time: after RESET MASTER on the primary, or when binary logs were purged too early.
If the command is interrupted, run it again.`,
		Example: `  baton rejoin db1 --dry-run --reclone
  baton rejoin db1 --rewind
  baton rejoin db4 --reclone --from db3 --yes
  baton rejoin db1 --hold
  baton rejoin --all --dry-run`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.all {
				return takes(0, 0, "%[1]s takes one node or --all, not both")(cmd, args)
			}
			return takes(1, 1, "%[1]s takes one node; see `%[1]s --help`")(cmd, args)
		},
		RunE: e.withDaemon(func(ctx context.Context, c *api.Client, args []string) error {
			ask, err := f.ask()
			if err != nil {
				return err
			}
			if f.all {
				return e.rejoinAll(ctx, c, ask, f)
			}
			ask.Node = cluster.NodeName(args[0])
			return e.rejoin(ctx, c, ask, f)
		}),
	}

	flags := cmd.Flags()
	flags.BoolVar(&f.rewind, "rewind", false, "undo what only this server has")
	flags.BoolVar(&f.reclone, "reclone", false, "copy another server's data in place of its own")
	flags.BoolVar(&f.hold, "hold", false, "leave it as it is")
	flags.BoolVar(&f.asIs, "as-is", false, "follow from its present position after a changed GTID history")
	flags.BoolVar(&f.all, "all", false, "reclone every node that replication cannot bring up to date")
	flags.StringVar(&f.from, "from", "", "reclone: the `node` whose data it gets (default: the best one)")
	flags.BoolVar(&f.drop, "drop-old", false, "reclone: remove the old data once the copy is in its place")
	flags.BoolVar(&f.force, "force", false, "although nobody else acknowledges meanwhile")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	f.register(cmd, "wait until it is done; --wait=false returns the request's id", 24*time.Hour)
	flags.StringVar(&f.why, "why", "", "`text` for the log")
	return cmd
}

func (f rejoinFlags) ask() (api.OperationRequest, error) {
	a := api.OperationRequest{Kind: cluster.RequestRejoin, To: cluster.NodeName(f.from),
		Force: f.force, Drop: f.drop, Why: f.why}
	n := 0
	for m, is := range map[cluster.RejoinMethod]bool{cluster.RejoinRewind: f.rewind,
		cluster.RejoinReclone: f.reclone, cluster.RejoinHold: f.hold} {
		if is {
			a.Method = m
			n++
		}
	}

	switch {
	case n > 1:
		return a, Usage("one of --rewind, --reclone and --hold at a time")
	case f.asIs && n > 0:
		return a, Usage("--as-is cannot be combined with --rewind, --reclone or --hold")
	case f.all && (f.rewind || f.hold || !f.wait):
		return a, Usage("--all reclones one node after the other and waits for each: leave out --rewind, --hold and --wait=false")
	case (f.from != "" || f.drop) && !f.reclone:
		return a, Usage("--from and --drop-old are for --reclone")
	case f.asIs:
		a.Method = cluster.RejoinAsIs
	}
	return a, nil
}

func (e *Env) rejoin(ctx context.Context, c *api.Client, a api.OperationRequest, f rejoinFlags) error {
	if a.Method != cluster.RejoinHold || f.dryRun {
		p, err := c.PlanRejoin(ctx, a)
		if err != nil {
			return err
		}
		if f.dryRun && e.JSON() {
			if err := e.PrintJSON(p); err != nil {
				return err
			}
		} else if f.dryRun || p.Refused == "" && !e.JSON() {
			if err := e.say(rejoinText(p, f.drop)); err != nil {
				return err
			}
		}

		switch {
		case p.Refused != "":
			return fail(exitRefused, "the cluster would refuse the rejoin: %s", Printable(p.Refused))
		case f.dryRun:
			return nil
		}

		a.Method = p.Method // what was shown is what is asked for
		if !f.yes {
			a.To = p.Donor // unasked, whoever is fit by then may give its data
		}
		if err := e.confirm(f.yes || p.Method == cluster.RejoinHold, rejoinQuestion(p)); err != nil {
			return err
		}
	}

	return e.ask(ctx, c, a, f.patience)
}

func rejoinQuestion(p api.RejoinPlan) string {
	switch p.Method {
	case cluster.RejoinRewind:
		return fmt.Sprintf("Undo on %s what only its server has", p.Node) + "?"
	case cluster.RejoinAsIs:
		return fmt.Sprintf("Let %s replicate without comparing the data?", p.Node)
	}
	return fmt.Sprintf("Replace all data of %s by a copy of %s's?", p.Node, p.Donor)
}

// rejoinText says what would be done.
func rejoinText(p api.RejoinPlan, drop bool) string {
	var b strings.Builder
	say := func(format string, args ...any) { fmt.Fprintln(&b, Printable(fmt.Sprintf(format, args...))) }
	if p.Refused != "" {
		say("rejoin of %s: would be refused: %s", p.Node, p.Refused)
		if p.Inspection != nil {
			for _, l := range p.Inspection.Problems {
				say("  in the way: %s", l)
			}
		}
		return b.String()
	}

	switch p.Method {
	case cluster.RejoinHold:
		say("rejoin of %s: it would be left as it is", p.Node)
	case cluster.RejoinAsIs:
		say("rejoin of %s: it would follow from its present position", p.Node)
	case cluster.RejoinRewind:
		say("rejoin of %s: rewind", p.Node)
		say("  what only its server has would be undone, then it would follow")
	case cluster.RejoinReclone:
		say("rejoin of %s: reclone from %s (%s)", p.Node, p.Donor, p.DonorWhy)
		if l := p.Inspection; l != nil {
			say("  about %s would be copied into %s, where %s are free", size(l.DonorBytes),
				cmp.Or(l.DataDir, "its data directory"), size(l.FreeBytes))
			say("  its server would be stopped, its data replaced (%s), its server started", oldText(*l, drop))
		}
	}

	for _, w := range p.Warnings {
		say("  note: %s", w)
	}
	return b.String()
}

func oldText(l api.RejoinInspection, drop bool) string {
	switch {
	case l.OldBytes == 0:
		return "there is none"
	case drop:
		return fmt.Sprintf("%s would be deleted", size(l.OldBytes))
	}
	return fmt.Sprintf("%s would be kept as %s…", size(l.OldBytes), cmp.Or(l.OldPrefix, l.DataDir+".before-reclone-"))
}

// size is a number of bytes for people.
func size(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	v, i := float64(n), 0
	for v >= 1024 && i < len(units)-1 {
		v, i = v/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d %s", n, units[0])
	}
	return fmt.Sprintf("%.1f %s", v, units[i])
}
