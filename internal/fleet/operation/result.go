package operation

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/core/cluster"
)

// State is what an operation will do, or has done, in one cluster.
type State string

// The states of a cluster.
const (
	StatePlanned     State = "planned"     // the cluster needs changes, and none has been made
	StateUnchanged   State = "unchanged"   // the cluster needs no change
	StateDone        State = "done"        // all changes were made, and the check afterwards passed
	StateRefused     State = "refused"     // a precondition is not met, or the cluster refused a request
	StateUnreachable State = "unreachable" // no agent responds
	StateFailed      State = "failed"      // a step failed, or the cluster changed unexpectedly
	StateTimedOut    State = "timed-out"   // a step made no progress
	StateStopped     State = "stopped"     // the run was interrupted, or another cluster had a problem
)

// IsProblem reports whether the state results from a problem of the cluster itself.
func (s State) IsProblem() bool {
	return s == StateRefused || s == StateUnreachable || s == StateFailed || s == StateTimedOut
}

// Plan describes the changes that an operation makes in one cluster.
type Plan struct {
	// Nodes are the nodes that enter or leave maintenance, or for which the command runs, in order.
	Nodes []cluster.NodeName `json:"nodes,omitempty"`
	// MovesTo is the node that would take over if the switchover happened now.
	MovesTo cluster.NodeName `json:"moves_to,omitempty"`
	// Survives says whether the cluster would keep serving without the evacuated site or host. It
	// is absent if that was not checked.
	Survives *bool  `json:"survives,omitempty"`
	Note     string `json:"note,omitempty"`
}

// Result is the plan and the outcome of an operation in one cluster.
type Result struct {
	Cluster string `json:"cluster"`
	State   State  `json:"state"`
	Problem string `json:"problem,omitempty"`
	Plan    Plan   `json:"plan"`
	// Changed is true if the run has changed the cluster or run a command for it.
	Changed bool `json:"changed"`

	// Primary and Maintenance are the most recently observed state of the cluster.
	Primary     cluster.NodeName   `json:"primary,omitempty"`
	Maintenance []cluster.NodeName `json:"maintenance,omitempty"`
	// Outages lists every failover and switchover since the plan, including unplanned ones.
	Outages []Outage `json:"outages,omitempty"`
}

// errorWithState is an error that also specifies the State to report for the cluster.
type errorWithState struct {
	state State
	text  string
}

func (p *errorWithState) Error() string { return p.text }

// setProblem records the error with which the work on a cluster ended.
func (r *Result) setProblem(err error) {
	r.State, r.Problem = StateFailed, err.Error()
	if p, isProblem := errors.AsType[*errorWithState](err); isProblem {
		r.State = p.state
	} else if errors.Is(err, context.Canceled) {
		r.State, r.Problem = StateStopped, "interrupted"
	}
}
