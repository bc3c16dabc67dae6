package reconcile

import (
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
	case ServingEpoch(in) != r.Epoch, len(in.LocalFact.FindConditions(cluster.PrimaryReadOnly)) > 0:
		return terms.SelectMessage("this server does not accept writes now", "the service does not accept clients now")
	}
	return ""
}

// WhyNotHealthyReplica returns why reads must not be routed to this node, or "" if they may.
func WhyNotHealthyReplica(in Input) string {
	if why := WhyCannotServeReads(in.Self, in.LocalFact, in.Host.Gate, in); why != "" || in.Settings.Service {
		return why
	}
	o := observeReplica(in.Self, in.LocalFact, in.Host.Gate, in)
	o.IsPrimaryChanging = o.IsPrimaryChanging && !in.StoreUnavailable // this node would not see the end of the change
	_, why := o.Assess(cluster.NoLagLimit)
	return why
}

// WhyCannotServeReads returns why reads must not be routed to a node, regardless of its lag, or "" if
// they may. During a failover or switchover, replicas are changing their source, so the source is
// not checked.
func WhyCannotServeReads(node cluster.NodeName, fact cluster.Fact, gate GateMode, in Input) string {
	r := in.Record
	self, _ := in.Settings.Node(node)
	switch {
	case self.Role != cluster.DataRole:
		return in.Settings.Terminology().Reword("a witness has no server")
	case in.Rev == 0:
		return "there is no record of the cluster yet"
	case r.Reason == cluster.Superseded:
		return "the cluster was recovered without this node"
	case r.Primary == node:
		return "this node is " + in.Settings.Terminology().PrimaryRoleName()
	case r.MaintenanceOf(node) != nil:
		return "this node is in maintenance"
	case in.Settings.Service:
		return whyNotHealthyStandby(fact)
	}
	return observeReplica(node, fact, gate, in).WhyUnusable()
}

func observeReplica(node cluster.NodeName, fact cluster.Fact, gate GateMode, in Input) cluster.ReplicaObservation {
	r, srv := in.Record, fact.Server
	return cluster.ReplicaObservation{Server: srv.State, Reading: srv.Reading(), IsGateClosed: IsGateClosedToReaders(fact.Mode, gate),
		HoldReason: fact.HoldReason, Errant: fact.Errant.String(), Primary: r.Primary, IsPrimaryChanging: r.Phase != cluster.PhaseSteady,
		HasValidSource: in.Settings.IsValidSource(node, srv.Replica.Source, r.Primary)}
}

// IsGateClosedToReaders reports whether the gate of a replica is in any state other than those that
// admit readers.
func IsGateClosedToReaders(mode cluster.Mode, gate GateMode) bool {
	return mode == cluster.ModeActive && gate != GateOpenRead && gate != GateMissing
}
