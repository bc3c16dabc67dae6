package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// An Outage is a failover or switchover, and the time during which clients could not write.
type Outage struct {
	api.SwitchSummary
	// DataLoss is the "data loss" line of `baton history`. It is empty for a service.
	DataLoss string `json:"data_loss,omitempty"`
	// Incomplete is true if the history lacks events, so that the duration may be wrong.
	Incomplete bool `json:"incomplete,omitempty"`
}

// historyTimeout limits the wait for the nodes to save the history of the latest primary change.
const historyTimeout = 10 * time.Second

// ReadOutages returns the failovers and switchovers of a cluster for which isWanted is true, oldest
// first. It waits briefly until the history includes the epoch of st.
func ReadOutages(ctx context.Context, agent Agent, st api.Status, isWanted func(timeline.Switch) bool) ([]Outage, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	isCurrent := func(s timeline.Switch) bool { return s.Epoch >= st.Epoch }
	history, err := agent.History(ctx)
	for err == nil && st.Phase == cluster.PhaseSteady &&
		!slices.ContainsFunc(history, func(s timeline.Switch) bool { return isCurrent(s) && (hasCompleteHistory(s) || !isWanted(s)) }) &&
		clock.Sleep(ctx, defaultPollInterval) {
		if newer, err := agent.History(ctx); err == nil {
			history = newer
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's history: %w", err)
	}
	var outages []Outage
	for _, s := range history {
		if s.Kind != timeline.KindBootstrap && isWanted(s) {
			outages = append(outages, Outage{SwitchSummary: api.SummarizePrimaryChange(s), DataLoss: s.DescribeDataLoss(), Incomplete: !hasCompleteHistory(s)})
		}
	}
	if !slices.ContainsFunc(history, isCurrent) && st.Reason != cluster.Bootstrapped && isWanted(timeline.Switch{Epoch: st.Epoch, At: st.Since, Ended: true}) {
		outages = append(outages, Outage{Incomplete: true,
			SwitchSummary: api.SwitchSummary{Epoch: st.Epoch, From: st.Previous, To: st.Primary, Reason: st.Reason, At: st.Since}})
	}
	return outages, nil
}

func hasCompleteHistory(s timeline.Switch) bool {
	return s.HasCompleteSummary() || s.Ended && (s.Kind == timeline.KindRolledBack || s.Kind == timeline.KindBootstrap)
}
