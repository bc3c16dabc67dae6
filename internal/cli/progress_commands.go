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

// longRunningCommand describes the progress of a command that can take more than a few seconds.
type longRunningCommand struct {
	text           string                        // This text is shown while the current step is unknown.
	stepFromStatus func(api.Status) progressStep // This function is nil if the cluster status does not show the command's step.
}

// longCommands lists the long-running commands by command path. It excludes commands that stream
// their output, and commands that let another program use the terminal.
var longCommands = map[string]longRunningCommand{
	"baton rejoin":               {"waiting for the rejoin", progressOfRejoin},
	"baton switchover":           {"waiting for the switchover", progressOfPrimaryChange},
	"baton failover":             {"waiting for the failover", progressOfPrimaryChange},
	"baton drill":                {"running the drill", progressOfPrimaryChange},
	"baton pause":                {text: "waiting for the pause"},
	"baton resume":               {text: "waiting for the pause to end"},
	"baton maintenance":          {text: "waiting for the cluster"},
	"baton restart":              {text: "waiting for the new agent"},
	"baton lost":                 {text: "reading the lost transactions"},
	"baton verify":               {text: "comparing the data"},
	"baton setup":                {text: "setting up this host"},
	"baton join":                 {text: "joining the cluster"},
	"baton node add":             {text: "inviting the node"},
	"baton recover":              {text: "recovering the cluster"},
	"baton node readmit":         {"readmitting the node", progressOfRejoin},
	"baton node remove":          {text: "removing the node"},
	"baton store member replace": {text: "waiting for the new member of the store"},
	"baton config check":         {text: "checking the host and the servers"},
	"baton config set":           {text: "waiting for all nodes to accept the settings"},
	"baton config undo":          {text: "waiting for all nodes to accept the settings"},
	"baton certificate renew":    {text: "renewing the certificates"},
	"baton doctor":               {text: "examining the cluster"},
	"baton notify test":          {text: "sending the test notification"},
	"baton clean":                {text: "cleaning this host"},
	"baton fleet evacuate":       {text: "planning the evacuation"},
	"baton fleet return":         {text: "planning the return"},
	"baton fleet roll":           {text: "planning the roll"},
	"baton fleet pause":          {text: "pausing the clusters"},
	"baton fleet resume":         {text: "resuming the clusters"},
	"baton fleet history":        {text: "reading the histories"},
	"baton lab up":               {text: "building the lab"},
	"baton lab down":             {text: "removing the lab"},
	"baton lab fault":            {text: "injecting the fault"},
	"baton lab heal":             {text: "healing the lab"},
	"baton lab mode":             {text: "restarting the agents"},
	"baton lab demo":             {text: "running the demo"},
	"baton lab bench":            {text: "running the benchmark"},
	"baton lab scenario":         {text: "running the scenario"},
}

// statusPollInterval is how often a waiting command reads the cluster's status.
const statusPollInterval = 500 * time.Millisecond

// showProgress displays the progress of a long-running command on standard error until stop is
// called. With JSON output it displays nothing, because standard error is then reserved for the
// error object.
func (e *Env) showProgress(cmd *cobra.Command) (stop func()) {
	long, isLong := longCommands[cmd.CommandPath()]
	if !isLong || e.IsJSONOutput() {
		return func() {}
	}
	out, errOut := e.Out, e.Err
	p := &progressDisplay{out: errOut, width: e.barWidth, defaultText: long.text}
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
	p, stepOf := e.progress, longCommands[cmd.CommandPath()].stepFromStatus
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
