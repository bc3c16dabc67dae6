package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newHistoryCommand(e *Env) *cobra.Command {
	var svg string
	var verbose bool
	cmd := &cobra.Command{
		Use:         "history [EPOCH|last]",
		Short:       "List past failovers and switchovers, or show the report of one",
		Annotations: Properties{ReadOnly: true}.Annotations(),
		Long: `Without an argument, lists all recorded failovers and switchovers, newest first, and
the outages without a change of the primary, such as a global lock.
With an epoch, shows what happened, why, the outage, and whether data was lost.
--verbose adds the timeline of all nodes: the duration of each step, why each other
node was not promoted, and how the cluster record changed.`,
		Example: `  baton history
  baton history 7
  baton history 7 --verbose
  baton history last --svg failover.svg
  baton history 7 -o json`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 1:
				return UsageErrorf("history shows one failover or switchover at a time, got %d arguments", len(args))
			case len(args) == 0 && svg != "":
				return UsageErrorf("--svg draws one failover or switchover: specify which, as in `baton history last --svg %s`", svg)
			case len(args) == 0 && verbose:
				return UsageErrorf("--verbose shows one failover or switchover: specify which, as in `baton history last --verbose`")
			}
			return nil
		},
		RunE: e.withAgentClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				all, err := c.History(ctx)
				if err != nil {
					return err
				}
				return e.printResult(all, func(b *strings.Builder) { _ = e.timelineRenderer().WriteHistoryTable(b, all) }) // writing to a strings.Builder cannot fail
			}
			s, err := fetchHistoryEntry(ctx, c, args[0])
			if err != nil {
				return err
			}
			return e.showHistoryEntry(s, svg, verbose)
		}),
	}

	cmd.Flags().StringVar(&svg, "svg", "", "write the timeline as SVG to `file` (- for standard output)")
	cmd.Flags().BoolVar(&verbose, "verbose", false, verboseUsage)
	return cmd
}

func fetchHistoryEntry(ctx context.Context, c *api.Client, arg string) (timeline.Switch, error) {
	if arg == "last" {
		all, err := c.History(ctx)
		if err != nil {
			return timeline.Switch{}, err
		}
		if len(all) == 0 {
			return timeline.Switch{}, exitErrorf(exitFailed, "no failover or switchover has been recorded yet")
		}
		return all[len(all)-1], nil
	}
	first, last, two := strings.Cut(arg, "-") // a switchover uses two epochs and is listed as 6-7
	if !two {
		last = first
	}
	_, firstErr := strconv.ParseUint(first, 10, 64)
	epoch, err := strconv.ParseUint(last, 10, 64)
	if firstErr != nil || err != nil {
		return timeline.Switch{}, UsageErrorf("%q is not an epoch; use a number from `baton history`, or last", arg)
	}
	return c.PrimaryChangeTimeline(ctx, cluster.Epoch(epoch))
}

func (e *Env) showHistoryEntry(s timeline.Switch, svg string, verbose bool) error {
	switch {
	case svg == "-":
		return timeline.WriteSVG(e.Out, s)
	case svg != "":
		var b bytes.Buffer
		if err := timeline.WriteSVG(&b, s); err != nil {
			return err
		}
		if err := os.WriteFile(svg, b.Bytes(), 0o644); err != nil {
			return fmt.Errorf("write the SVG file: %w", err)
		}
		return nil
	}
	return e.printResult(s, func(b *strings.Builder) { e.printPrimaryChangeReport(b, s, verbose) })
}
