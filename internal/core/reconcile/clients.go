package reconcile

import (
	"cmp"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// AcceptsClients reports whether this node is the primary and its firewall gate admits clients.
func AcceptsClients(in Input) bool {
	return in.Record.Primary == in.Self && in.Lease.IsValid(in.Record.Epoch, in.Now) && in.Host.Gate == GateOpenLeased
}

// ShouldEndpointsPointHere reports whether endpoints should point to this node: its epoch has
// started, and its firewall gate admits clients.
func ShouldEndpointsPointHere(in Input) bool {
	return (in.Record.Phase == cluster.PhaseSteady || in.Record.Phase == cluster.PhasePromoting) && AcceptsClients(in)
}

// IsServingVIPs reports whether this host holds the lease, its firewall gate admits clients, and
// all VIPs are bound and announced here.
func IsServingVIPs(in Input) bool {
	return AcceptsClients(in) && in.Host.AddressCount > 0 && in.Host.BoundCount >= in.Host.AddressCount && !in.Host.ARPSilenced
}

// WhyCannotServeWrites returns why writes must not be routed to this node, or "" if they may.
func WhyCannotServeWrites(in Input) string {
	r, terms := in.Record, in.Settings.Terminology()
	switch {
	case r.Primary == "":
		return terms.Reword("the cluster has no primary now")
	case r.Primary != in.Self:
		return terms.Sprintf("the primary is %s, this is %s", r.Primary, in.Self)
	case in.Host.Gate != GateOpenLeased:
		return terms.SelectMessage("the gate is not open for clients that write", "the gate is not open for clients")
	case ServingEpoch(in) != r.Epoch:
		return terms.SelectMessage("this server does not accept writes now", "the service does not accept clients now")
	}
	return ""
}

// WhyNotHealthyReplica returns why reads must not be routed to this node, or "" if they may.
func WhyNotHealthyReplica(in Input) string {
	if why := WhyCannotServeReads(in.Self, in.LocalFact, in.Host.Gate, in); why != "" || in.Settings.Service {
		return why
	}
	if r := in.LocalFact.Server.Replica; in.Record.Phase == cluster.PhaseSteady && (!r.Receiving || !r.Applier) {
		return fmt.Sprintf("the server does not receive or apply transactions from %s", in.Record.Primary)
	}
	return ""
}

// WhyCannotServeReads returns why reads must not be routed to a node, regardless of its lag, or "" if
// they may. During a failover or switchover, replicas are changing their source, so the source is
// not checked.
func WhyCannotServeReads(node cluster.NodeName, fact cluster.Fact, gate GateMode, in Input) string {
	r, srv := in.Record, fact.Server
	self, _ := in.Settings.Node(node)
	behindGate := gate != GateOpenRead && gate != GateMissing
	switch {
	case self.Role != cluster.DataRole:
		return in.Settings.Terminology().Reword("a witness has no server")
	case in.Rev == 0:
		return "there is no record of the cluster yet"
	case r.Primary == node:
		return "this node is " + in.Settings.Terminology().PrimaryRoleName()
	case r.MaintenanceOf(node) != nil:
		return "this node is in maintenance"
	case in.Settings.Service:
		return whyNotHealthyStandby(fact)
	case srv.State != cluster.ServerUp:
		return "the server is " + cmp.Or(string(srv.State), "not known")
	case fact.HoldReason != "":
		return "the node is held: " + fact.HoldReason
	case !srv.ReadOnly:
		return "the server accepts writes but is not primary"
	case fact.Mode == cluster.ModeActive && behindGate:
		return "the gate is closed"
	case srv.Replica.Error != "":
		return "replication has stopped: " + srv.Replica.Error
	case r.Phase != cluster.PhaseSteady:
		return ""
	case !in.Settings.IsValidSource(node, srv.Replica.Source, r.Primary):
		return fmt.Sprintf("the server does not replicate from %s", r.Primary)
	}

	return ""
}
