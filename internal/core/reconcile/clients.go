package reconcile

import (
	"cmp"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Admits reports whether this node is the record's primary and clients can pass its gate.
func Admits(in Input) bool {
	return in.Record.Primary == in.Self && in.Lease.IsValid(in.Record.Epoch, in.Now) && in.Host.Gate == GateOpenLeased
}

// Leads reports whether endpoints are led to this node: its term has begun, and clients
// can pass its gate.
func Leads(in Input) bool {
	return (in.Record.Phase == cluster.PhaseSteady || in.Record.Phase == cluster.PhasePromoting) && Admits(in)
}

// Speaks says that this host leads the clients: it has the lease, its gate lets them
// in, and the addresses are bound and announced here.
func Speaks(in Input) bool {
	return Admits(in) && in.Host.Addresses > 0 && in.Host.Bound >= in.Host.Addresses && !in.Host.Muted
}

// NotPrimary says why clients that write are not to be led here; empty if they may.
func NotPrimary(in Input) string {
	r := in.Record
	switch {
	case r.Primary == "":
		return "the cluster has no primary now"
	case r.Primary != in.Self:
		return fmt.Sprintf("the primary is %s, this is %s", r.Primary, in.Self)
	case in.Host.Gate != GateOpenLeased:
		return "the gate is not open for clients that write"
	case Serving(in) != r.Epoch:
		return "this server does not take writes now"
	}
	return ""
}

// NotReplica says why clients that read are not to be led here; empty if they may.
func NotReplica(in Input) string {
	if why := NotReadable(in.Self, in.Own, in.Host.Gate, in); why != "" {
		return why
	}
	if r := in.Own.Server.Replica; in.Record.Phase == cluster.PhaseSteady && (!r.Receiving || !r.Applier) {
		return fmt.Sprintf("nothing comes in from %s, or it is not applied", in.Record.Primary)
	}
	return ""
}

// NotReadable says why clients that read are not to be led to a node, however far
// behind it is; empty if they may. While a switch goes on, replicas are between two
// sources and have what they have.
func NotReadable(node cluster.NodeName, said cluster.Fact, gate GateMode, in Input) string {
	r, srv := in.Record, said.Server
	self, _ := in.Settings.Node(node)
	behindGate := gate != GateOpenRead && gate != GateMissing
	switch {
	case self.Role != cluster.DataRole:
		return "a witness has no server"
	case in.Rev == 0:
		return "there is no record of the cluster yet"
	case r.Primary == node:
		return "this node is primary"
	case r.MaintenanceOf(node) != nil:
		return "somebody works on this node"
	case srv.State != cluster.ServerUp:
		return "the server is " + cmp.Or(string(srv.State), "not known")
	case said.HoldReason != "":
		return "the node is held: " + said.HoldReason
	case !srv.ReadOnly:
		return "the server takes writes and is not primary"
	case said.Mode == cluster.ModeActive && behindGate:
		return "the gate is shut"
	case srv.Replica.Error != "":
		return "replication has stopped: " + srv.Replica.Error
	case r.Phase != cluster.PhaseSteady:
		return ""
	case srv.Replica.Source != r.Primary:
		return fmt.Sprintf("the server does not follow %s", r.Primary)
	}

	return ""
}
