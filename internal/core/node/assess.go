package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// Assess sets the conditions that follow from what this host looks like.
func (n *Node) Assess(f cluster.Fact) {
	srv, r := f.Server, n.Board.Record
	say := func(reason cluster.Reason, is bool, format string, args ...any) {
		detail := ""
		if is {
			detail = fmt.Sprintf(format, args...)
		}
		n.Conditions.Put(reason, detail)
	}

	serving := f.ServingEpoch == r.Epoch && r.Primary == n.Self
	astray, blind := n.astray(serving)
	say(cluster.EndpointWrong, r.Phase == cluster.PhaseSteady && astray != "", "%s", astray)
	say(cluster.EndpointUnobservable, blind != "", "%s", blind)
	n.Conditions.Put(cluster.HostBlocked, describeBlock(f.BlockedBy))
	self, _ := n.Settings.Node(n.Self)
	if self.Role != cluster.DataRole {
		return
	}
	up := srv.State == cluster.ServerUp
	say(cluster.NetworkLost, f.Network.State == cluster.HealthDown, "%s", f.Network.Evidence)
	wrong := n.misconfigured(srv)
	say(cluster.MisconfiguredNode, up && wrong != "", "%s", wrong)
	unfit := srv.WhyUnfitAsPrimary()
	say(cluster.UnfitAsPrimary, up && unfit != "" && !self.NeverPromote && !srv.Replica.Broken, "%s", unfit)
	say(cluster.PrimaryMarkedNever, self.NeverPromote && r.Primary == n.Self, "nodes[%s].never is true", n.Self)
	older := candidate.DescribeOlderVersion(srv.Version, n.Board.Facts[r.Primary].Value.Server.Version)
	say(cluster.OlderServer, up && r.Primary != n.Self && older != "", "%s", older)
	recloned := r.RejoinOf(n.Self) != nil && r.Rejoin.Method == cluster.RejoinReclone && n.Rejoining != ""
	say(cluster.ServerDown, srv.State != cluster.ServerUnknown && !up && !recloned, "the server is %s", srv.State)
	say(cluster.Degraded, len(f.CheckBreaches) > 0, "%s", strainsOf(f))
	say(cluster.DiskUnfit, n.Host.DiskUnfit != "", "%s", n.Host.DiskUnfit)
	broken := srv.Replica.Error
	if why := r.RecloneReason(srv); why != "" && r.Primary != n.Self {
		broken = fmt.Sprintf("%s: baton rejoin %s gives it new data%s", why, n.Self, because(broken))
	}
	say(cluster.ReplicaBroken, up && broken != "", "%s", broken)
	say(cluster.ReplicationTLS, up && srv.Connection.Problem != "", "%s", srv.Connection.Problem)
	say(cluster.Diverged, !f.Errant.IsZero(), "%s", f.Errant)
	wait := reconcile.CommitsWait(r, n.Settings)
	say(cluster.SemiSyncOff, serving && wait && !(srv.SemiSyncSource.IsEnforced() && srv.SemiSyncSource.Active),
		"commits do not wait although %v must acknowledge%s", r.CurrentAckQuorum().Members, because(srv.SemiSyncSource.WeakSetting))
	say(cluster.AckSetEmpty, serving && n.Settings.Durability == cluster.Lossless && len(r.CurrentAckQuorum().Members) == 0,
		"nobody acknowledges: a failure of this host loses what it alone has")
	near := n.nearAcks()
	say(cluster.AcksFromOneSite, serving && len(near) > 0,
		"writes may be at this site only, acknowledged by %v: if it is lost, so are the newest ones", near)
	if n.Mode == cluster.ModeObserve {
		say(cluster.MultipleWritable, up && !srv.ReadOnly && r.Primary != "" && r.Primary != n.Self,
			"this server takes writes although %s is the primary, and this node only observes: nothing keeps clients from it",
			r.Primary)
		say(cluster.SemiSyncForeignReplica, n.Board.RecordRev != 0 && up && srv.Replica.SemiSync &&
			!reconcile.Acknowledges(r, n.Settings, n.Self),
			"this server acknowledges although nobody counts on it, so the primary keeps it from replicating; this node only observes and does not switch that off (SET GLOBAL rpl_semi_sync_slave_enabled = OFF, on MySQL rpl_semi_sync_replica_enabled, then restart the receiver)")
		return // what is said below is of a term, a gate and a lease that it does not have
	}

	n.assessForeignAcks(srv, serving)
	n.assessChannels(srv, serving)
	say(cluster.GateMissing, n.Host.NoCut || n.Host.Gate == reconcile.GateMissing && n.Board.RecordRev != 0,
		"no firewall gate: only read_only and resetting connections hold clients back, and only while this agent lives")
	say(cluster.NotRealtime, n.WantRealtime && !n.Realtime,
		"the lease is renewed without real-time priority: under load it may run out although all is well")
}

// nearAcks are the members of the ack set of this primary's own site, if they are enough
// for a commit to be answered; nil if every one is at another site, too.
func (n *Node) nearAcks() []cluster.NodeName {
	q := n.Board.Record.CurrentAckQuorum()
	near := slices.DeleteFunc(slices.Clone(q.Members),
		func(m cluster.NodeName) bool { return !n.Settings.IsAtPrimarySite(n.Self, m) })
	if len(near) < max(q.K, 1) {
		return nil
	}
	return near
}

// because puts a cause behind what it led to; nothing if there is none.
func because(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}

// astray says which endpoints do not lead to the primary although this node keeps
// them there, and which of the others nobody has been able to look at for long: all of a
// primary that serves, and what this host has for itself.
func (n *Node) astray(serving bool) (astray, blind string) {
	var wrong, unseen []string
	if serving && (n.Host.Bound < n.Host.Addresses || n.Host.Muted) {
		wrong = append(wrong, fmt.Sprintf("%d of %d virtual addresses are bound on the primary and answer%s", n.answering(),
			n.Host.Addresses, because(n.Unbound)))
	}
	for _, l := range n.Leads {
		first := l.TargetUnknown && l.Because == "" // the first attempt is on its way, and has a time limit
		switch {
		case !serving && l.On == "":
		case !l.Settled && !l.Unverifiable && !first:
			wrong = append(wrong, l.String())
		case l.ObservationStale:
			unseen = append(unseen, l.String())
		}
	}
	return strings.Join(wrong, "; "), strings.Join(unseen, "; ")
}

// answering is how many virtual addresses this host has and answers for.
func (n *Node) answering() int {
	if n.Host.Muted {
		return 0
	}
	return n.Host.Bound
}

// misconfigured says why this server could be no source for the others.
func (n *Node) misconfigured(srv cluster.ServerFact) string {
	switch {
	case !srv.BinLog:
		return "it writes no binary log"
	case !srv.LogUpdates:
		return "it does not log what it replicates"
	}
	for _, name := range n.Settings.DataNodes() {
		if other := n.Board.Facts[name].Value.Server; name != n.Self && srv.ID != 0 && other.ID == srv.ID {
			return fmt.Sprintf("it has the server id %d, as %s has", srv.ID, name)
		}
	}
	return ""
}

// acknowledging is how many replicas may acknowledge on this primary: members
// of the ack set, and one that is about to become one.
func (n *Node) acknowledging() int {
	members := len(n.Board.Record.CurrentAckQuorum().Members)
	if n.Board.Record.Joining != "" {
		members++
	}
	return members
}

// strainsOf is what layer 4 finds on a host, in words.
func strainsOf(f cluster.Fact) string {
	var words []string
	for _, s := range f.CheckBreaches {
		words = append(words, s.Detail)
	}
	return strings.Join(words, "; ")
}
