package cluster

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// ServiceFact is the state of a service as observed by the agent on its host.
type ServiceFact struct {
	Ports  []PortState   `json:"ports,omitempty"`
	Checks []CheckResult `json:"checks,omitempty"`
	// FlapHold delays a failover to this node while this node's health checks are flapping (failing
	// and recovering repeatedly). When a check fails on the active node, the VIP moves to this node
	// only if that failure has lasted for FlapHold.
	FlapHold time.Duration `json:"flap_hold,omitempty"`
}

// PortState reports whether the service listens on one of its ports.
type PortState struct {
	Port      uint16 `json:"port"`
	Listening bool   `json:"listening,omitempty"`
}

// CheckState is the state of one health check of a service.
type CheckState string

// The states of a health check of a service.
const (
	CheckPending      CheckState = "pending" // the check has no result yet
	CheckPassing      CheckState = "passing"
	CheckInconclusive CheckState = "inconclusive" // the last run could not tell whether the service works (for example, Prometheus is down)
	CheckSuspect      CheckState = "suspect"      // the last run failed, but fewer than `fall` runs in a row have failed
	CheckFailing      CheckState = "failing"      // `fall` runs in a row have failed, and `rise` runs in a row have not passed since
)

// CheckResult is the state of one health check of a service, with its evidence.
type CheckResult struct {
	Name  string     `json:"name"`
	State CheckState `json:"state"`
	// Failures is the number of consecutive failed runs. It is 0 if the last run passed, even while
	// State is still CheckFailing.
	Failures int    `json:"failures,omitempty"`
	Detail   string `json:"detail,omitempty"`
	// Intermittent is true while the health check fails often, but never `fall` times in a row.
	// Baton reports such a check as flapping, but does not delay a failover because of it.
	Intermittent bool `json:"intermittent,omitempty"`
	// Period is the longest time between two results of the check.
	Period time.Duration `json:"period,omitempty"`
}

// IsHealthy reports whether the health check has run and does not indicate a failure of the
// service.
func (c CheckResult) IsHealthy() bool { return c.State == CheckPassing || c.State == CheckInconclusive }

func (c CheckResult) String() string {
	if c.Detail == "" {
		return c.Name + ": " + string(c.State)
	}
	return c.Name + ": " + c.Detail
}

// IsHealthy reports whether every health check has run and none indicates a failure of the service.
func (s ServiceFact) IsHealthy() bool {
	return !slices.ContainsFunc(s.Checks, func(c CheckResult) bool { return !c.IsHealthy() })
}

// HasFailingCheck reports whether a health check has reached its `fall` threshold of consecutive
// failures and has not recovered.
func (s ServiceFact) HasFailingCheck() bool { return len(s.ChecksInStates(CheckFailing)) > 0 }

// IsFlapping reports whether the node's checks have recently failed and recovered several times.
func (s ServiceFact) IsFlapping() bool { return s.FlapHold > 0 }

// CountPassingChecks returns the number of checks that pass.
func (s ServiceFact) CountPassingChecks() int { return len(s.ChecksInStates(CheckPassing)) }

// ChecksInStates returns the checks that are in one of the given states.
func (s ServiceFact) ChecksInStates(states ...CheckState) []CheckResult {
	return slices.DeleteFunc(slices.Clone(s.Checks), func(c CheckResult) bool { return !slices.Contains(states, c.State) })
}

// DescribeChecks lists the checks that are in one of the given states, with their evidence.
func (s ServiceFact) DescribeChecks(states ...CheckState) string {
	var parts []string
	for _, c := range s.ChecksInStates(states...) {
		parts = append(parts, c.String())
	}
	return strings.Join(parts, "; ")
}

// DescribeProblems lists the checks that are pending, suspect or failing, or returns "".
func (s ServiceFact) DescribeProblems() string {
	return s.DescribeChecks(CheckPending, CheckSuspect, CheckFailing)
}

// DescribeClosedPorts names the ports on which nothing listens, or returns "".
func (s ServiceFact) DescribeClosedPorts() string {
	var closed []string
	for _, p := range s.Ports {
		if !p.Listening {
			closed = append(closed, strconv.Itoa(int(p.Port)))
		}
	}
	if len(closed) == 0 {
		return ""
	}
	return "nothing listens on port " + strings.Join(closed, ", ")
}
