// Package reconcile answers what this host has to do next, given the record.
//
// Next compares the record with what the host is doing and returns the steps
// whose time has come, as data; somebody else performs them and asks again.
// It is level-triggered: an agent that starts in the middle of a switch gets
// the steps that are still missing. The rule that must not be broken: no step
// that opens this host to writes is returned unless the lease of the record's
// epoch is held at that instant.
package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
)

// Kind names a step.
type Kind string

// The steps on the gate and its neighbours in the firewall.
const (
	GateClose    Kind = "gate-close"
	GateReadOnly Kind = "gate-read-only" // let clients read: the server is verifiably read-only
	GateLease    Kind = "gate"           // let clients in until the lease ends
	Fence        Kind = "fence"          // everything that stops clients from writing here, in order
	Cut          Kind = "cut-replica"    // stop Nodes from replicating from here
	Uncut        Kind = "uncut-replica"
)

// The steps on the cluster's addresses.
const (
	ProbeAddresses Kind = "probe-addresses" // does a living owner answer?
	BindAddresses  Kind = "address"         // bind and announce
	Mute           Kind = "mute"            // do not answer ARP for the addresses any more
	Release        Kind = "release"         // reset the clients that are left, drop the addresses
	VerifyPaths    Kind = "verify"          // do the endpoints lead here, seen from outside?
)

// The steps on the database server.
const (
	StartServer     Kind = "start-server"
	Promise         Kind = "promise"      // block the path to the source, stop receiving, read the position
	Follow          Kind = "follow"       // replicate from Node
	Apply           Kind = "apply"        // wait until Position is applied
	BackFill        Kind = "back-fill"    // fetch what the log of Node's dead server holds
	FetchRelayLog   Kind = "relay-log"    // fetch what Node has received and not applied
	BeginLog        Kind = "begin-log"    // begin a new binary log, in which replicas find their position sooner
	Promote         Kind = "promote"      // prepare to be a source; the path to Node, if named, is blocked first
	Detach          Kind = "detach"       // forget the source
	SemiSource      Kind = "semi-source"  // make commits wait for an acknowledgement, or not
	SemiReplica     Kind = "semi-replica" // acknowledge, or not
	SetWritable     Kind = "writable"
	SetReadOnly     Kind = "read-only"
	Drain           Kind = "drain" // wait for open transactions, turn read-only, read the final position
	WriteMarker     Kind = "marker"
	CarryEvents     Kind = "events" // enable the scheduled events that the promotion left disabled
	ReleaseBlocked  Kind = "unblock"
	StopReplication Kind = "stop-replication" // stop receiving
	AckAgain        Kind = "ack-again"        // say once more that everything has been received
	Reconnect       Kind = "reconnect"        // give the channel from Node the current TLS options and credentials
	Rewind          Kind = "rewind"           // undo what only this server has
	Reclone         Kind = "reclone"          // take a copy of Node's data in place of the own
	AcceptHistory   Kind = "accept-history"   // take the server's present GTID state as correct
	AlignPosition   Kind = "align-position"   // set a primary's replica position to the end of its binary log
	SetServerID     Kind = "server-id"        // take the spare server_id
)

// CatchUp waits, while the primary serves, until Node is close enough for the switchover Asked.
const CatchUp Kind = "catch-up"

// Lane is a sequence in which one step runs at a time; lanes run beside each
// other.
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

// Step is one thing to do on this host. The zero values of the fields that a
// kind does not use are ignored.
type Step struct {
	Kind     Kind
	Lane     Lane
	Epoch    cluster.Epoch
	Node     cluster.NodeName   // Follow: the source
	Nodes    []cluster.NodeName // Cut, Uncut
	Position gtid.Set           // Apply: what must be applied
	On       bool               // SemiSource, SemiReplica; Follow: acknowledge; SetWritable: skip numbers first; Apply: whatever the order of numbers; CatchUp, Drain: slow the writers
	Extra    int                // SemiSource: acknowledgements to wait for beyond durability.acks
	RelayLog RelayLogAction     // Follow: what becomes of unapplied transactions
	Urgent   bool               // whatever runs in the server lane is abandoned for it
	Asked    string             // Rewind, Reclone, CatchUp: the request
	Why      string             // BackFill: why it cannot be had; empty: it is to be tried
}

// Key identifies a step: a running step whose key is still wanted goes on.
func (s Step) Key() string {
	if s.Kind == Promote {
		s.Node = "" // it is not begun anew once it has blocked the path to that one
	}
	return fmt.Sprintf("%s/%d/%s/%v/%s/%t/%s/%d/%s", s.Kind, s.Epoch, s.Node, s.Nodes, s.Position, s.On, s.Asked, s.Extra, s.RelayLog)
}

func (s Step) String() string {
	text := string(s.Kind)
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
	case s.On && s.Kind == SetWritable:
		text += ", skipping numbers"
	case s.On:
		text += " on"
	case s.Kind == SemiSource || s.Kind == SemiReplica:
		text += " off"
	}
	if s.RelayLog != "" {
		text += fmt.Sprintf(", %s the relay log", s.RelayLog)
	}
	return text
}

// GateMode says for whom the gate is open.
type GateMode string

// The modes of the gate.
const (
	GateMissing    GateMode = "missing" // no gate: nothing is held back
	GateClosed     GateMode = "closed"
	GateOpenRead   GateMode = "read-only" // open without a time limit: the server is read-only
	GateOpenLeased GateMode = "leased"    // open until the lease ends
	GateHeld       GateMode = "held"      // nobody is refused, and nobody gets through: a planned switch goes on
)

// Host is what the agent sees of its own host, besides its server.
type Host struct {
	Gate GateMode
	// Unextended says that the gate was found open for a lease that another
	// agent held: nobody extends it.
	Unextended bool
	Cut        []cluster.NodeName // whose replication from here is cut
	Blocked    []cluster.NodeName // to whose server this host's path is blocked
	Addresses  int                // how many addresses the cluster has
	Bound      int                // how many of them are bound here
	Muted      bool
	Startable  bool // the configuration says how to start the server
	NoCut      bool // this host has no firewall: it cannot cut anybody
	// Unfinished says that the server's data was being replaced and what is
	// missing; empty: it is whole.
	Unfinished string
	// Rewinding says the same of a rewind that was begun.
	Rewinding string
	// DiskUnfit says why no server is to be started on the disk of its data;
	// empty: one may.
	DiskUnfit string
	// Stopped says that somebody has stopped the server on purpose, and how that is
	// known; empty: nobody has. It is his to start.
	Stopped string
	// Done are the epochs for which one-time steps have succeeded.
	Done map[Kind]cluster.Epoch
}

// Input is everything that the steps of one host depend on.
type Input struct {
	Self     cluster.NodeName
	Settings cluster.Settings
	Record   cluster.Record
	Rev      cluster.Revision
	PhaseAt  cluster.Instant // when this node first saw the present epoch and phase
	Own      cluster.Fact    // as it would be published now
	Host     Host
	Lease    lease.Lease
	// Bound is until when this node has granted the lease to another one, who may still serve: it
	// receives what that one writes.
	Bound cluster.Instant
	Peers map[cluster.NodeName]cluster.Fact
	// AckSilent are members of the ack set that have not acknowledged for
	// longer than the limit.
	AckSilent []cluster.NodeName
	// Foreign is what the primary knows of semi-synchronous replicas outside the cluster.
	Foreign ForeignTracker
	// Warned are the nodes of whom the store says that this one cuts them off.
	Warned []cluster.NodeName
	// AckSpare are members whose acknowledgement need not count any more, for there
	// are enough of other sites.
	AckSpare []cluster.NodeName
	// Begun is what this primary had when the handoff had begun; Unread says that it has not
	// been read since.
	Begun  gtid.Set
	Unread bool
	// CatchUp is the latest catch-up of this primary, and CatchingUp says that a switchover waits for it.
	CatchUp    cluster.CatchUp
	CatchingUp bool
	// StuckSince is since when the primary says that commits wait for an acknowledgement that
	// may have got lost, and this replica has received them; 0: it does not.
	StuckSince cluster.Instant
	// ReconnectTurn reports that this replica may interrupt its channel to repair it.
	ReconnectTurn bool
	// Running are the steps under way.
	Running []Step
	// Leaving says that this agent is being stopped: it gives up the role and
	// takes part in no election.
	Leaving bool
	// StoreSilent says that the store does not answer this node: no record changes for it.
	StoreSilent bool
	Now         cluster.Instant
}

// Plan is what the host is to do now.
type Plan struct {
	// Lease is the epoch whose lease is to be taken and renewed; 0: none.
	Lease cluster.Epoch
	Steps []Step
	// Cutting are the nodes whom the gate is to cut off: the others learn of it first.
	Cutting []cluster.NodeName
	// Waits says in words what the host waits for, if it does.
	Waits string
	// WakeAt is when to look again although nothing changed; 0: no need.
	WakeAt cluster.Instant
}

func (p *Plan) add(lane Lane, s Step) {
	s.Lane = lane
	p.Steps = append(p.Steps, s)
}

func (p *Plan) wake(at cluster.Instant) {
	if p.WakeAt == 0 || at < p.WakeAt {
		p.WakeAt = at
	}
}

// Has reports whether the plan contains a step of that kind.
func (p Plan) Has(kind Kind) bool {
	for _, s := range p.Steps {
		if s.Kind == kind {
			return true
		}
	}
	return false
}
