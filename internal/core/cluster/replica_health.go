package cluster

import (
	"cmp"
	"fmt"
	"time"
)

// ReplicaObservation is what is known about a data node that should replicate. It is the input of
// the one definition of a healthy replica. The zero value is not healthy.
type ReplicaObservation struct {
	IsAgentSilent bool
	Server        ServerState
	Reading       Reading
	IsGateClosed  bool
	HoldReason    string
	Errant        string

	Primary NodeName
	// IsPrimaryChanging is true during a failover or switchover, when replicas stop briefly to change
	// their source.
	IsPrimaryChanging bool
	HasValidSource    bool // the source is the primary, or the configured source of a cascading replica
	Lag               Lag
}

// ReplicaState classifies the health of a replica.
type ReplicaState int

// The states of a replica.
const (
	ReplicaStateUnknown    ReplicaState = iota // the agent or the server does not respond
	ReplicaStateUnfit                          // clients must not use the server, whether or not it replicates
	ReplicaStateBroken                         // replication has stopped with an error
	ReplicaStateStopped                        // the server or a replication thread is stopped
	ReplicaStateConnecting                     // the receiver was started, but receives nothing
	ReplicaStateLagUnknown
	ReplicaStateLagging
	ReplicaStateHealthy
)

// NoLagLimit makes an assessment ignore the replication lag.
const NoLagLimit time.Duration = -1

// Assess returns the state of the replica, and why it is not healthy, or "" if it is. A healthy
// replica is usable, receives and applies transactions, and is known to lag by at most maxLag plus
// its configured delay.
func (o ReplicaObservation) Assess(maxLag time.Duration) (state ReplicaState, why string) {
	if why := o.WhyUnusable(); why != "" {
		return ReplicaStateUnfit, why
	}
	if o.IsPrimaryChanging && maxLag == NoLagLimit {
		return ReplicaStateHealthy, ""
	}
	switch state = o.ReplicationState(maxLag); state {
	case ReplicaStateHealthy:
	case ReplicaStateLagUnknown:
		why = "the replication lag is unknown"
	case ReplicaStateLagging:
		why = fmt.Sprintf("the replication lag is %s, and the limit is %s", o.Lag.Time.Round(time.Millisecond), o.delay()+maxLag)
	default:
		why = fmt.Sprintf("the server does not receive or apply transactions from %s", o.primaryName())
	}
	return state, why
}

// WhyUnusable is the part of Assess that a failure of the primary does not affect. It returns why
// clients must not read from the server however recent its data is, or "".
func (o ReplicaObservation) WhyUnusable() string {
	switch {
	case o.IsAgentSilent:
		return "its agent does not respond"
	case o.Server != ServerUp:
		return "the server is " + cmp.Or(string(o.Server), "not known")
	case !o.Reading.IsReadable():
		return "the state of the server is unknown, because it is busy or refuses the agent's login"
	case o.HoldReason != "":
		return "the node is held: " + o.HoldReason
	case o.Errant != "":
		return "the server has the errant transactions " + o.Errant
	case !o.Reading.ReadOnly:
		return "the server accepts writes but is not primary"
	case o.IsGateClosed:
		return "the gate is closed"
	case o.Reading.Replica.Error != "":
		return "replication has stopped: " + o.Reading.Replica.Error
	case !o.HasValidSource && !o.IsPrimaryChanging:
		return fmt.Sprintf("the server does not replicate from %s", o.primaryName())
	}
	return ""
}

// ReplicationState is the part of Assess that judges the replication threads and the lag.
func (o ReplicaObservation) ReplicationState(maxLag time.Duration) ReplicaState {
	r := o.Reading.Replica
	isReceiverStopped := !r.Started && !r.Receiver
	switch {
	case o.IsAgentSilent, o.Server == ServerUp && !o.Reading.IsReadable(), o.Server == ServerHung, o.Server == ServerUnknown:
		return ReplicaStateUnknown
	case o.Server != ServerUp || r.Source == "" && r.Foreign == "":
		return ReplicaStateStopped
	case r.Broken || r.Purged || r.Error != "" && isReceiverStopped:
		return ReplicaStateBroken
	case !r.Applier || isReceiverStopped:
		return ReplicaStateStopped
	case !r.Receiving:
		return ReplicaStateConnecting
	case maxLag == NoLagLimit:
	case o.Lag.Time-o.delay() > maxLag:
		return ReplicaStateLagging
	// After the agents have restarted, a delayed replica has only a lower bound for its whole delay.
	case !o.Lag.Known, o.Lag.LowerBound && r.Delay == 0:
		return ReplicaStateLagUnknown
	}
	return ReplicaStateHealthy
}

func (o ReplicaObservation) delay() time.Duration {
	return time.Duration(o.Reading.Replica.Delay) * time.Second
}

func (o ReplicaObservation) primaryName() NodeName { return cmp.Or(o.Primary, "the primary") }
