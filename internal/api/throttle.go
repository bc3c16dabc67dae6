package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// DefaultThrottleLagLimit returns the replication lag limit that the throttle check uses if the
// caller gives no limit. Lag is sampled once per heartbeat, so a lower limit would react to single
// samples.
func DefaultThrottleLagLimit(s cluster.Settings) time.Duration {
	return max(2*time.Second, 2*s.HeartbeatInterval)
}

// CheckBatchJobThrottle reports whether a batch job may continue: a primary serves, and no relevant replica
// lags by more than limit. The reason has no free text, so anonymous callers may see it.
func CheckBatchJobThrottle(s Snapshot, limit time.Duration) CheckResult {
	r := s.Record
	primary := s.Facts[r.Primary]
	switch {
	case r.Primary != "" && r.Phase != cluster.PhaseSteady:
		return CheckResult{Reason: fmt.Sprintf("the primary is changing (phase %s)", r.Phase)}
	case r.Primary == "" || primary.Value.ServingEpoch != r.Epoch:
		return CheckResult{Reason: "no primary is serving"}
	case primary.Age > agentTimeout(s.Settings) || leaseStatus(s).Overdue:
		return CheckResult{Reason: fmt.Sprintf("this node has no current data from the primary %s", r.Primary)}
	}

	var counted []cluster.NodeName
	var ignored []string
	anyFailed := false
	for _, n := range s.Settings.DataNodesExcept(r.Primary) {
		why, failed := whyIgnoredByThrottleCheck(s, n)
		if anyFailed = anyFailed || failed; why != "" {
			ignored = append(ignored, fmt.Sprintf("%s (%s)", n, why))
		} else {
			counted = append(counted, n)
		}
	}

	result := CheckResult{OK: !anyFailed, Reason: "no replica is included in the check"}
	if len(counted) > 0 {
		result = checkWorstLag(s, counted, limit)
	}
	if len(ignored) > 0 {
		result.Reason += "; ignored: " + strings.Join(ignored, ", ")
	}
	return result
}

// checkWorstLag compares the highest lag of some replicas with limit.
func checkWorstLag(s Snapshot, replicas []cluster.NodeName, limit time.Duration) CheckResult {
	worst := slices.MaxFunc(replicas, func(a, b cluster.NodeName) int { return cmp.Compare(s.lagOf(a).Time, s.lagOf(b).Time) })
	lag := s.lagOf(worst)
	if lag.Time > limit {
		return CheckResult{Reason: fmt.Sprintf("the lag of %s is %s (%d transactions), above the limit of %s",
			worst, FormatLag(lag.Time, lag.LowerBound), lag.Transactions, limit)}
	}
	if i := slices.IndexFunc(replicas, func(n cluster.NodeName) bool { return !s.lagOf(n).IsExact() }); i >= 0 {
		return CheckResult{Reason: fmt.Sprintf("the lag of %s is unknown", replicas[i])}
	}
	return CheckResult{OK: true, Reason: fmt.Sprintf("the highest lag is %s (%s), within the limit of %s",
		FormatLag(lag.Time, false), worst, limit)}
}

// whyIgnoredByThrottleCheck returns why the throttle check ignores a replica's lag, or "" if the
// check uses that lag. failed is true if the replica is ignored because of a fault, and false if
// the operator chose its state.
func whyIgnoredByThrottleCheck(s Snapshot, n cluster.NodeName) (why string, failed bool) {
	seen, known := s.Facts[n]
	f := seen.Value
	unreachable := !known || seen.Age > agentTimeout(s.Settings)
	switch {
	case s.Record.MaintenanceOf(n) != nil:
		return "maintenance", false
	case f.Server.Replica.Delay > 0:
		return "delayed", false
	case s.Record.RejoinOf(n) != nil:
		return "rejoining", true
	case f.HoldReason != "":
		return "held", true
	case unreachable && isServerReportedDown(s, n),
		!unreachable && (f.Server.State == cluster.ServerStopped || f.Server.State == cluster.ServerExiting):
		return "down", true
	}
	return "", false
}

// isServerReportedDown reports whether at least one running agent finds the server of node n down,
// and no running agent can reach that server.
func isServerReportedDown(s Snapshot, n cluster.NodeName) (down bool) {
	for _, view := range s.Views {
		if view.Age > agentTimeout(s.Settings) {
			continue
		}
		switch view.Value.Nodes[n].Server.State {
		case cluster.HealthUp:
			return false
		case cluster.HealthDown:
			down = true
		}
	}
	return down
}
