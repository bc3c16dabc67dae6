package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// A stepSource selects the operation in the cluster's status whose steps a command shows.
type stepSource int

const (
	stepsOfRejoin stepSource = iota + 1
	stepsOfPrimaryChange
)

var stepReaders = map[stepSource]func(api.Status) progressStep{stepsOfRejoin: progressOfRejoin, stepsOfPrimaryChange: progressOfPrimaryChange}

// statusPollInterval is how often a waiting command reads the cluster's status.
const statusPollInterval = 500 * time.Millisecond

// showProgress displays the progress of a long-running command on standard error until stop is
// called. With JSON output it displays nothing, because standard error is then reserved for the
// error object.
func (e *Env) showProgress(cmd *cobra.Command) (stop func()) {
	text := propertiesOf(cmd).Progress
	if text == "" || e.IsJSONOutput() {
		return func() {}
	}
	out, errOut := e.Out, e.Err
	p := &progressDisplay{out: errOut, width: e.barWidth, defaultText: text}
	if p.width == nil {
		p.width = func() int { return 0 }
	}
	p.resetTimer()
	e.progress, e.Out, e.Err = p, progressErasingWriter{p, out}, progressErasingWriter{p, errOut}
	stopDrawing := clock.StartPeriodic(cmd.Context(), progressRedrawInterval, p.draw)
	return func() {
		stopDrawing()
		p.eraseProgressLine()
		e.progress, e.Out, e.Err = nil, out, errOut
	}
}

// trackProgressFromStatus updates the command's progress display from the cluster's status until
// stop is called.
func (e *Env) trackProgressFromStatus(cmd *cobra.Command, c *api.Client) (stop func()) {
	p, stepOf := e.progress, stepReaders[propertiesOf(cmd).Steps]
	if p == nil || stepOf == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	var polling sync.WaitGroup
	polling.Go(func() {
		for clock.Sleep(ctx, statusPollInterval) {
			if st, err := c.Status(ctx); err == nil { // Ignore errors here: the command itself reports an agent that is down.
				p.setStep(cmp.Or(stepOf(st), progressOfPendingRequest(ctx, c, st)))
			}
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

// progressOfPendingRequest returns what a request waits for before it is accepted, such as a replica
// catching up.
func progressOfPendingRequest(ctx context.Context, c *api.Client, st api.Status) progressStep {
	for _, q := range st.Requests {
		if state, err := c.RequestState(ctx, q.ID, 0); err == nil && state.Status == api.Pending && state.Detail != "" {
			return progressStep{text: state.Detail}
		}
	}
	return progressStep{}
}

// progressOfRejoin returns the step of the current rejoin.
func progressOfRejoin(st api.Status) progressStep {
	j := st.Rejoin
	switch {
	case j == nil:
		return progressStep{}
	case j.TotalBytes > 0:
		return progressStep{text: fmt.Sprintf("copying %s to %s", j.Donor, j.Node), done: j.CopiedBytes, total: j.TotalBytes}
	}
	return progressStep{text: fmt.Sprintf("%s: %s", j.Node, cmp.Or(j.Progress, "waiting for the node"))}
}

// progressOfPrimaryChange returns what the current switchover or failover waits for.
func progressOfPrimaryChange(st api.Status) progressStep {
	var waits []string
	for _, w := range st.Waiting {
		if w.For == cluster.AwaitingDrain && w.Detail != "" { // the phase and the detail say the same, and the line is short
			w.For, w.Node = cluster.NoReason, ""
		}
		waits = append(waits, waitConditionText(w))
	}
	switch {
	case st.Phase == cluster.PhaseSteady:
		return progressStep{}
	case len(waits) == 0:
		return progressStep{text: string(st.Phase)}
	}
	return progressStep{text: fmt.Sprintf("%s: %s", st.Phase, strings.Join(waits, "; "))}
}
