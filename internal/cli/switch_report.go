package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// verboseUsage describes the --verbose flag of the commands that print the report of a failover or
// switchover.
const verboseUsage = "also show the steps of every node and their durations"

// historyTimeout is how long a command waits for the nodes to save the history of its failover or
// switchover. The nodes save the history twice a second.
const historyTimeout = 2 * time.Second

// printPrimaryChangeReport prints the one-screen summary of a failover or switchover or, if verbose
// is set, all its steps.
func (e *Env) printPrimaryChangeReport(b *strings.Builder, s timeline.Switch, verbose bool) {
	if verbose {
		_ = e.timelineRenderer().WriteFullReport(b, s) // writing to a strings.Builder cannot fail
		return
	}
	_ = e.timelineRenderer().WriteShortReport(b, s)
	fmt.Fprintf(b, "`baton history %d --verbose` shows the steps of every node\n", s.Epoch)
}

// reportFinishedPrimaryChange prints the report of the failover or switchover that has just ended
// in epoch. The operation has succeeded, so a history that cannot be read does not fail the
// command.
func (e *Env) reportFinishedPrimaryChange(ctx context.Context, c *api.Client, epoch cluster.Epoch, verbose bool) error {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	var latest timeline.Switch
	for {
		if s, err := c.PrimaryChangeTimeline(ctx, epoch); err == nil {
			latest = s
		}
		if latest.HasCompleteSummary() || !clock.Sleep(ctx, 2*pollInterval) {
			break
		}
	}
	if !latest.Ended {
		return e.printText(fmt.Sprintf("the report is not available yet; see `baton history %d`\n", epoch))
	}
	var b strings.Builder
	e.printPrimaryChangeReport(&b, latest, verbose)
	return e.printText(b.String())
}
