// Package reconcile plans the steps that this host must take to match the record.
//
// Next compares the record with the host's state and returns the steps that are due, as data. The
// caller executes them and calls Next again. Planning is level-triggered: an agent that starts
// during a failover or switchover gets the steps that are still missing. Next must never return a
// step that opens this host to writes unless the lease of the record's epoch is held at that
// instant.
package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
)

// StepKind identifies the action of a step.
type StepKind string

// The steps on the gate and the related firewall rules.
const (
	StepGateClose    StepKind = "gate-close"
	StepGateReadOnly StepKind = "gate-read-only" // admit readers: the server is verified to be read-only
	StepGateLease    StepKind = "gate"           // admit clients until the lease expires
	StepFence        StepKind = "fence"          // run all actions that stop writes on this host, in order
	StepCutReplica   StepKind = "cut-replica"    // block replication from this host to Nodes
	StepUncutReplica StepKind = "uncut-replica"
)

// The steps on the cluster's VIPs.
const (
	StepProbeAddresses   StepKind = "probe-addresses" // check whether another host responds for the VIPs
	StepBindAddresses    StepKind = "address"         // bind and announce the VIPs
	StepMuteARP          StepKind = "mute"            // stop responding to ARP for the VIPs
	StepReleaseAddresses StepKind = "release"         // reset the remaining clients and remove the VIPs
	StepVerifyEndpoints  StepKind = "verify"          // verify from outside that the endpoints point here
)

// The steps on the database server.
const (
	StepStartServer     StepKind = "start-server"
	StepPromise         StepKind = "promise"      // block the path to the source, stop receiving, read the position
	StepReplicate       StepKind = "follow"       // replicate from Node
	StepApply           StepKind = "apply"        // wait until Position is applied
	StepBackfill        StepKind = "back-fill"    // fetch transactions from the binary log of Node's failed server
	StepFetchRelayLog   StepKind = "relay-log"    // fetch the transactions that Node has received but not applied
	StepRotateBinlog    StepKind = "begin-log"    // rotate the binary log, so that replicas find their position sooner
	StepPromote         StepKind = "promote"      // prepare to be a source; first block the path to Node, if set
	StepDetach          StepKind = "detach"       // remove the replication source
	StepSemiSyncSource  StepKind = "semi-source"  // set whether commits wait for an acknowledgement
	StepSemiSyncReplica StepKind = "semi-replica" // set whether this replica acknowledges
	StepSetWritable     StepKind = "writable"
	StepSetReadOnly     StepKind = "read-only"
	StepDrain           StepKind = "drain" // wait for open transactions, set read_only, read the final position
	StepWriteMarker     StepKind = "marker"
	StepEnableEvents    StepKind = "events" // enable the scheduled events that the promotion left disabled
	StepUnblockPaths    StepKind = "unblock"
	StepStopReplication StepKind = "stop-replication" // stop receiving
	StepResendAck       StepKind = "ack-again"        // resend the acknowledgement for all received transactions
	StepReconnect       StepKind = "reconnect"        // give the channel from Node the current TLS options and credentials
	StepRewind          StepKind = "rewind"           // undo the errant transactions
	StepReclone         StepKind = "reclone"          // replace the data with a copy from Node
	StepAcceptHistory   StepKind = "accept-history"   // accept the server's current GTID state as correct
	StepAlignPosition   StepKind = "align-position"   // set a primary's replica position to the end of its binary log
	StepSetServerID     StepKind = "server-id"        // change to the spare server_id
)

// StepCatchUp waits, while the primary serves, until Node is close enough for the switchover with
// the step's RequestID.
const StepCatchUp StepKind = "catch-up"

// Lane is a queue in which one step runs at a time. Different lanes run in parallel.
type Lane string

// The lanes.
const (
	LaneGate    Lane = "gate"
	LaneAddress Lane = "address"
	LaneServer  Lane = "server"
	LaneMarker  Lane = "marker" // its step waits for an acknowledgement
	LaneVerify  Lane = "verify"
	LaneCatchUp Lane = "catch-up"
)

// Step is one action on this host. Fields that its kind does not use are zero and ignored.
type Step struct {
	StepKind   StepKind
	Lane       Lane
	Epoch      cluster.Epoch
	Node       cluster.NodeName   // StepReplicate: the source
	Nodes      []cluster.NodeName // StepCutReplica, StepUncutReplica: the affected nodes
	Position   gtid.Set           // StepApply: the transactions to apply
	On         bool               // semi-sync steps: enable; StepReplicate: acknowledge; StepSetWritable: skip sequence numbers first; StepApply: ignore sequence order; StepCatchUp, StepDrain: slow the writers
	Extra      int                // StepSemiSyncSource: acknowledgements to wait for beyond durability.acks
	RelayLog   RelayLogAction     // StepReplicate: what to do with unapplied transactions
	Urgent     bool               // cancel any running step in the server lane
	RequestID  string             // StepRewind, StepReclone, StepCatchUp: the ID of the request
	SkipReason string             // StepBackfill: why it is impossible; empty if it should be tried
}

// Key identifies a step. A running step continues as long as a planned step has the same key.
func (s Step) Key() string {
	if s.StepKind == StepPromote {
		s.Node = "" // the step must not restart once it has blocked the path to that node
	}
	return fmt.Sprintf("%s/%d/%s/%v/%s/%t/%s/%d/%s", s.StepKind, s.Epoch, s.Node, s.Nodes, s.Position, s.On, s.RequestID, s.Extra, s.RelayLog)
}

func (s Step) String() string {
	text := string(s.StepKind)
	if s.Node != "" {
		text += " " + string(s.Node)
	}
	for _, n := range s.Nodes {
		text += " " + string(n)
	}
	if !s.Position.IsZero() {
		text += " " + s.Position.String()
	}
	switch {
	case s.On && s.StepKind == StepSetWritable:
		text += ", skipping numbers"
	case s.On:
		text += " on"
	case s.StepKind == StepSemiSyncSource || s.StepKind == StepSemiSyncReplica:
		text += " off"
	}
	if s.RelayLog != "" {
		text += fmt.Sprintf(", %s the relay log", s.RelayLog)
	}
	return text
}

// GateMode selects which clients the gate admits.
type GateMode string

// The modes of the gate.
const (
	GateMissing    GateMode = "missing" // there is no gate, so nothing is blocked
	GateClosed     GateMode = "closed"
	GateOpenRead   GateMode = "read-only" // open without a time limit: the server is read-only
	GateOpenLeased GateMode = "leased"    // open until the lease expires
	GateHeld       GateMode = "held"      // clients are blocked without being refused, during a switchover
)

// Host is the state of the agent's own host, apart from its server.
type Host struct {
	Gate GateMode
	// InheritedGate is true if the gate is open for a previous agent's lease, so no renewal extends
	// it.
	InheritedGate bool
	CutReplicas   []cluster.NodeName // the nodes whose replication from this host is cut off
	Blocked       []cluster.NodeName // the nodes whose servers this host is blocked from reaching
	AddressCount  int                // the number of VIPs of the cluster
	BoundCount    int                // the number of VIPs bound on this host
	Muted         bool
	Startable     bool // the configuration has a command to start the server
	NoFirewall    bool // this host has no firewall, so it cannot cut off any node
	// UnfinishedReclone is set, with a description, if a replacement of the server's data has not
	// finished.
	UnfinishedReclone string
	// UnfinishedRewind is set, with a description, if a rewind has started but not finished.
	UnfinishedRewind string
	// DiskUnfit explains why no server may be started on the data disk. It is empty if the disk is
	// usable.
	DiskUnfit string
	// StoppedBy is set, with the evidence, if an operator stopped the server deliberately. Only the
	// operator may start it again.
	StoppedBy string
	// Done maps each one-time step to the epoch for which it last succeeded.
	Done map[StepKind]cluster.Epoch
}

// Input holds all inputs for planning the steps of one host.
type Input struct {
	Self           cluster.NodeName
	Settings       cluster.Settings
	Record         cluster.Record
	Rev            cluster.Revision
	PhaseStartedAt cluster.Instant // when this node first saw the current epoch and phase
	Own            cluster.Fact    // this node's fact as it would be published now
	Host           Host
	Lease          lease.Lease
	// VoteGrantedUntil is the end of this node's lease grant to another node. That node may serve
	// until then, so this node must keep receiving its writes.
	VoteGrantedUntil cluster.Instant
	Peers            map[cluster.NodeName]cluster.Fact
	// AckTimedOut are the members of the ack set that have not acknowledged for longer than the
	// timeout.
	AckTimedOut []cluster.NodeName
	// Foreign is the primary's state of semi-synchronous replicas outside the cluster.
	Foreign ForeignTracker
	// PublishedCuts are the nodes that this node's stored fact lists as about to be cut off.
	PublishedCuts []cluster.NodeName
	// AckRemovable are the members that are no longer needed, because enough members at other sites
	// acknowledge.
	AckRemovable []cluster.NodeName
	// HandoffPosition is this primary's position at the start of the handoff.
	// HandoffPositionPending is true until the server has been read after that start.
	HandoffPosition        gtid.Set
	HandoffPositionPending bool
	// CatchUp is this primary's latest catch-up. CatchingUp is true while a switchover waits for it.
	CatchUp    cluster.CatchUp
	CatchingUp bool
	// StuckSince is the time since which the primary reports stuck commits that this replica has
	// received, so an acknowledgement may be lost. It is 0 otherwise.
	StuckSince cluster.Instant
	// ReconnectTurn is true if this replica may interrupt its channel to repair it.
	ReconnectTurn bool
	// Running are the steps in progress.
	Running []Step
	// ShuttingDown is true while the agent is stopping. It then gives up the primary role and takes
	// part in no election.
	ShuttingDown bool
	// StoreUnavailable is true if the store does not respond to this node, so it sees no changes of
	// the record.
	StoreUnavailable bool
	Now              cluster.Instant
}

// Plan lists what the host must do now.
type Plan struct {
	// Lease is the epoch whose lease to take and renew, or 0 for no lease.
	Lease cluster.Epoch
	Steps []Step
	// PendingCuts are the nodes that the gate will cut off. They are published before the cut.
	PendingCuts []cluster.NodeName
	// WaitReason describes what the host is waiting for, if anything.
	WaitReason string
	// WakeAt is the time to plan again even if no input changes, or 0 if that is not needed.
	WakeAt cluster.Instant
}

func (p *Plan) add(lane Lane, s Step) {
	s.Lane = lane
	p.Steps = append(p.Steps, s)
}

func (p *Plan) wakeBy(at cluster.Instant) {
	if p.WakeAt == 0 || at < p.WakeAt {
		p.WakeAt = at
	}
}

// Has reports whether the plan contains a step of the given kind.
func (p Plan) Has(kind StepKind) bool {
	for _, s := range p.Steps {
		if s.StepKind == kind {
			return true
		}
	}
	return false
}
