package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// StepResult holds what a step observed and changed on this host, as input for the next tick. A nil
// or zero field means that the step has nothing to report for that field.
type StepResult struct {
	Gate      *GateState
	Addresses *VIPState

	Promise       *cluster.Promise
	FinalPosition *cluster.Position
	// CatchUpRefusal is set once a switchover has stopped waiting for its candidate to catch up. It
	// is the reason for refusing the switchover, or "" if the switchover may start.
	CatchUpRefusal *string
	// PositionAfterBlock is the GTID position that was read after replication to
	// Gate.BlockedReplicas was blocked.
	PositionAfterBlock *gtid.Set

	// ChangedAt is the time when the step's change took effect on the server. It is set only if the
	// step did not query the server's status afterwards.
	ChangedAt cluster.Instant

	// Done is true if a step that runs only once per epoch has succeeded.
	Done             bool
	FencedEpoch      cluster.Epoch
	ClientsReset     cluster.Epoch
	ARPMutedEpoch    cluster.Epoch
	MarkerAckedEpoch cluster.Epoch

	// BindError is the reason why the VIPs could not be bound, or "" on success.
	BindError *string
	// UnknownEvents names the server's scheduled events (CREATE EVENT) for which Baton does not
	// know whether they were enabled.
	UnknownEvents *string
	// MayHaveEnabledEvents is the new value of reconcile.Host.MayHaveEnabledEvents.
	MayHaveEnabledEvents *bool
	// StoppedBy is set if the server was stopped deliberately and must stay stopped. It describes
	// the evidence that the stop was deliberate.
	StoppedBy string
	Rejoin    *RejoinState
}

// GateState is the state of the firewall gate in the kernel.
type GateState struct {
	Mode            reconcile.GateMode
	BlockedReplicas []cluster.NodeName
	Blocked         []cluster.NodeName
	FiltersNodes    bool            // the gate applies to clients on the other nodes' hosts
	ExpiredAt       cluster.Instant // when the gate closed because its lease ended; 0 if it has not, or if that is unknown
}

// UpdateGate stores a complete reading of the firewall gate.
func (n *Node) UpdateGate(g GateState) {
	n.UpdateFirewallGateState(g.Mode, g.BlockedReplicas, g.Blocked)
	n.Host.FiltersNodes = g.FiltersNodes
}

// MarkPrivilegedDirectClients records that an account that bypasses read_only has connected without a VIP.
func (n *Node) MarkPrivilegedDirectClients() { n.Host.HasPrivilegedDirectClients = true }

// VIPState lists the VIPs bound on this host, and whether the host has stopped responding to
// ARP for them.
type VIPState struct {
	Bound       []string
	ARPSilenced bool
	IsUnknown   bool // the reading has failed
}

// RejoinState is the progress of a rejoin. The rejoin has ended if Finished is set.
type RejoinState struct {
	Finished         *cluster.RejoinResult
	UnfinishedRewind string   // describes a rewind that has started but not finished
	RetryCause       string   // the error of an attempt that will be repeated
	RewindRefused    bool     // see cluster.ErrantSummary.RewindRefused
	Rewound          bool     // all errant transactions were undone
	EmptyGTIDs       gtid.Set // the rewound GTIDs that the server keeps as empty transactions
}

// ApplyStepResult updates the node's state with the result of a step.
func (n *Node) ApplyStepResult(s reconcile.Step, r StepResult) {
	if g := r.Gate; g != nil {
		n.UpdateGate(*g)
	}
	if a := r.Addresses; a != nil {
		n.UpdateVIPState(*a)
		if s.StepKind == reconcile.StepVerifyEndpoints && len(a.Bound) >= n.Host.AddressCount && !a.ARPSilenced {
			n.EndpointsEpoch = s.Epoch
		}
	}
	if r.PositionAfterBlock != nil && r.Gate != nil {
		n.MarkReplicasBlocked(r.Gate.BlockedReplicas, *r.PositionAfterBlock)
	}
	if r.Promise != nil {
		n.Promise = r.Promise
	}
	if r.CatchUpRefusal != nil {
		n.recordCatchUpResult(s, *r.CatchUpRefusal)
	}
	if r.FinalPosition != nil {
		n.FinalPosition = r.FinalPosition
		if n.Host.Gate == reconcile.GateOpenLeased {
			n.Host.Gate = reconcile.GateClientsPaused // the step paused clients at the firewall, but does not read the new gate mode back
		}
	}

	if r.ChangedAt != 0 {
		n.recordStepEffect(stepEffect{r.ChangedAt, s})
	}
	if s.StepKind == reconcile.StepReplicate {
		n.sourceRefusal = n.sourceRefusal.AfterAttempt()
	}
	if s.MayStopApplier() {
		n.applier.state = applierManagedByAgent
	}
	if r.Done {
		n.MarkStepDone(s.StepKind, s.Epoch)
	}
	if r.FencedEpoch != 0 {
		n.MarkFenced(r.FencedEpoch)
	}
	n.ClientsReset = max(n.ClientsReset, r.ClientsReset)
	if r.ARPMutedEpoch != 0 {
		n.ARPMutedEpoch = r.ARPMutedEpoch
	}
	if r.MarkerAckedEpoch != 0 {
		n.MarkerAckedEpoch = r.MarkerAckedEpoch
	}

	if r.BindError != nil {
		n.BindError = *r.BindError
	}
	if r.UnknownEvents != nil {
		n.Conditions.Set(cluster.ScheduledEventsUnknown, *r.UnknownEvents)
	}
	if r.MayHaveEnabledEvents != nil {
		n.Host.MayHaveEnabledEvents = *r.MayHaveEnabledEvents
	}
	if r.StoppedBy != "" {
		n.Host.StoppedBy = r.StoppedBy
	}
	if j := r.Rejoin; j != nil {
		n.RejoinProgress, n.Copy, n.Host.UnfinishedRewind = "", cluster.CopyProgress{}, j.UnfinishedRewind
		if j.RetryCause != "" {
			n.RejoinProgress = "failed, will retry: " + j.RetryCause
		}
		if j.Finished != nil {
			n.RejoinResult, n.ErrantReport.RewindRefused = j.Finished, j.RewindRefused
			if j.Finished.Failed == "" { // otherwise the same report would end this rejoin and start another
				n.SetLogMatch(n.Host.LogMatch, gtid.Set{})
			}
		}
		if j.Rewound {
			n.Divergence = n.Divergence.AfterRewind(j.EmptyGTIDs) // clear the errant GTID set now, because there may be no primary to compare with
			n.forgetEvidenceOfRewoundGTIDs()
			n.Promise = nil // it may list the rewound transactions, so the node must vote again
		}
	}
}
