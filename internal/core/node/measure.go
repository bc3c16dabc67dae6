package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// serverStatus is the latest state of a server that this node has received.
type serverStatus struct {
	cluster.ServerFact
	// The server had the reported GTID position at some time between the instants at and latest, by
	// this node's clock.
	at, latest cluster.Instant
	ageKnown   bool // false if it is unknown how old the status is
}

// lastServerStatus returns the newest status of a node's server. It prefers the node's heartbeat to
// the node's state in the store. Only a heartbeat gives the age of the GTID position, and
// heartbeats arrive even while the store is slow.
func (n *Node) lastServerStatus(name cluster.NodeName, now cluster.Instant) serverStatus {
	seen, known := n.Cache.Facts[name]
	r := serverStatus{seen.Value.Server, seen.At.Add(-n.Settings.PollInterval()), seen.At, known && !seen.AgeUnknown}
	if name == n.Self {
		r = serverStatus{n.Server, now, now, true}
	}
	switch beat := n.links.heartbeats[name]; {
	case r.State != cluster.ServerUp || r.isUnreadable():
	case name == n.Self:
		r.at, r.latest = n.readAt, n.readAt
	case beat.ReadingAge > 0 && beat.Agent == seen.Value.Agent && beat.ReadCount >= r.ReadCount:
		r.Executed, r.at, r.ageKnown = beat.Executed, beat.arrivedAt.Add(-beat.ReadingAge), true
		r.latest = r.at
	}
	return r
}

// isUnreadable reports whether the server counts as up although its agent cannot query it.
func (r serverStatus) isUnreadable() bool { return r.LoginError != "" || r.BusyReason != "" }

// isFreshAndAccurate reports whether the server status is at most maxAge old and shows the server's real
// position.
func (r serverStatus) isFreshAndAccurate(now cluster.Instant, maxAge time.Duration) bool {
	stopped := r.State == cluster.ServerStopped || r.State == cluster.ServerExiting
	return r.ageKnown && now.Sub(r.at) <= maxAge && !r.isUnreadable() &&
		(r.State == cluster.ServerUp || stopped && !r.Executed.IsZero())
}

// measureLags records the primary's position and updates the lag of every replica for which it is
// known. It is the only source of lag figures (docs/dev/design.md#how-lag-is-measured).
func (n *Node) measureLags(now cluster.Instant) {
	n.lags, n.sharedLags = map[cluster.NodeName]cluster.Lag{}, map[cluster.NodeName]time.Duration{}
	if n.Settings.Service {
		return
	}
	r := n.Cache.Record
	primary := n.lastServerStatus(r.Primary, now)
	n.PrimaryHistory.forgetPositionsBeforeReset(primary.ServerFact, r)
	if primary.ageKnown && !primary.isUnreadable() { // an unreadable primary may have committed since its last position
		n.PrimaryHistory.addWithTimeRange(primary.at, primary.latest, primary.Executed)
	}
	maxAge := n.Settings.MaxPositionAge()
	if !primary.isFreshAndAccurate(now, maxAge) {
		return
	}

	for _, name := range n.Settings.DataNodesExcept(r.Primary) {
		replica := n.lastServerStatus(name, now)
		if !replica.isFreshAndAccurate(now, maxAge) || r.GTIDHistoryMismatchReason(name, replica.ServerFact) != "" {
			continue
		}
		lag := n.PrimaryHistory.MeasureLag(replica.Executed, replica.at)
		switch {
		case !lag.Known:
			continue
		case lag.LowerBound:
			lag = n.refineLagFromPeers(name, lag, now.Add(-maxAge))
		case lag.Time > 0:
			n.sharedLags[name] = lag.Time
		}
		n.lags[name] = lag
	}
}

// refineLagFromPeers improves a replication lag that this node knows only as a lower bound. It uses
// the newest measurement that another agent has sent since the given time.
func (n *Node) refineLagFromPeers(replica cluster.NodeName, lag cluster.Lag, since cluster.Instant) cluster.Lag {
	lowerBound := lag.Time
	for _, peer := range n.Settings.NodeNames() {
		beat := n.links.heartbeats[peer]
		if measured, ok := beat.Lags[replica]; ok && peer != n.Self && beat.arrivedAt >= since {
			lag.Time, lag.LowerBound, since = max(measured, lowerBound), false, beat.arrivedAt
		}
	}
	return lag
}

// LagForReadRouting returns the replication lag that decides whether a replica may serve reads.
// While the primary's heartbeats arrive, the result is the measured lag. Without them, the primary
// may have committed at any time. The result is then the time between the replica's last known
// caught-up state and asOf.
func (n *Node) LagForReadRouting(replica cluster.NodeName, executed gtid.Set, asOf cluster.Instant) (time.Duration, bool) {
	if n.Settings.Service {
		return 0, true // a service has no data that could be outdated
	}
	primary := n.lastServerStatus(n.Cache.Record.Primary, asOf)
	if lag := n.lags[replica]; lag.IsExact() && primary.isFreshAndAccurate(asOf, n.Settings.HeartbeatInterval+2*n.Settings.PollInterval()) {
		return lag.Time, true
	}
	applied, known := n.PrimaryHistory.LastCaughtUpAt(executed)
	return asOf.Sub(applied), known
}
