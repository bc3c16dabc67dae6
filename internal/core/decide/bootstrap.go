package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// bootstrapClusterRecord decides the first cluster record. It waits until every node's agent has
// reported, because a missing node could be the one that clients write to. If exactly one server is
// writable, that server is adopted as primary. If no server is writable, an election chooses the
// server that the others replicate from, or else the server that has all transactions. A node
// configured with never: true (never promote) becomes the first primary only if it is already
// writable.
func bootstrapClusterRecord(w World, now cluster.Instant) Outcome {
	if w.Settings.Service {
		return bootstrapService(w, now)
	}
	var missing, observing, writable, sources []cluster.NodeName
	for _, n := range w.Settings.Nodes {
		f := w.fact(n.Name)
		switch {
		case !w.isFactFresh(n.Name, now, w.maxFactAge()):
			missing = append(missing, n.Name)
		case n.Role == cluster.WitnessRole:
		case !f.Server.IsReadable():
			missing = append(missing, n.Name)
		case f.Mode == cluster.ModeObserve:
			observing = append(observing, n.Name)
		default:
			if !f.Server.ReadOnly {
				writable = append(writable, n.Name)
			}
			if s := w.replicationSourceOf(n.Name); s != "" && n.Follows == "" && !slices.Contains(sources, s) {
				sources = append(sources, s)
			}
		}
	}

	switch {
	case len(missing) > 0:
		return noChange(cluster.AwaitingNodes, fmt.Sprintf("these nodes have not reported, or their server does not respond: %s", formatNames(missing)))
	case len(observing) > 0:
		return noChange(cluster.ObserveOnly, fmt.Sprintf(
			"%s run in observe mode, so their servers could not be fenced or promoted: set mode: active", formatNames(observing)))
	case len(w.nodesWithDifferentConfig(now)) > 0:
		return noChange(cluster.ConfigDiffers, fmt.Sprintf("%s has different settings than %s", formatNames(w.nodesWithDifferentConfig(now)), w.Self))
	case len(writable) > 1:
		return noChange(cluster.MultipleWritable, fmt.Sprintf(
			"%s are writable: set read_only on all but the one that clients use", formatNames(writable)))
	}
	if out, isRefused := refuseUnsafeServers(w); isRefused {
		return out
	}
	if len(writable) == 1 {
		return adoptPrimary(w, writable[0])
	}

	if holders := w.nodesWithData(); len(holders) == 1 && len(w.Settings.DataNodes()) > 1 {
		if n, _ := w.Settings.Node(holders[0]); n.NeverPromote {
			return noChange(cluster.NoEligibleCandidate, fmt.Sprintf(
				"only %[1]s has data, and it is marked never: restore the data on another node, or remove never: true from %[1]s until the others have a copy", n.Name))
		}
		return adoptPrimary(w, holders[0])
	}
	first := cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: firstEpoch(w),
		Phase: cluster.PhaseElecting, ForcedEpoch: initialForcedEpoch(w),
		// No record says which replicas acknowledged earlier commits, so every data node must vote
		// in the election.
		Quorums: []cluster.AckQuorum{{Members: w.Settings.DataNodes(), K: 1}}}
	if len(sources) == 1 && w.replicationSourceOf(sources[0]) == "" {
		if n, _ := w.Settings.Node(sources[0]); !n.NeverPromote {
			first.Candidate = n.Name
		}
	}
	if out, applies := bootstrapWithoutElection(w, first.Candidate); applies {
		return out
	}
	if !w.clusterHasData() {
		first.EmptyBootstrapEpoch = first.Epoch
	}
	return replaceRecord(first, cluster.Bootstrapped, "no server is writable, so an election compares their positions")
}

// replicationSourceOf returns the node that n replicates from. The server of n may name its source
// by a host name or by an address on another network. The source is then identified by its
// server_id. But a server outside the cluster may have the same server_id, because 1 is the
// default. So a node counts as the source only if it also has every transaction that n has.
func (w World) replicationSourceOf(n cluster.NodeName) cluster.NodeName {
	own := w.fact(n).Server
	if own.Replica.Source != "" || own.Replica.SourceID == 0 {
		return own.Replica.Source
	}
	var known []cluster.NodeName
	for _, m := range w.Settings.DataNodes() {
		if s := w.fact(m).Server; m != n && s.ID == own.Replica.SourceID && s.Executed.Contains(own.Transactions()) {
			known = append(known, m)
		}
	}
	if len(known) != 1 {
		return ""
	}
	return known[0]
}

// firstEpoch returns the epoch for the first cluster record. That is 1, unless the nodes remember
// epochs from a previous store. The result is then higher than all those epochs. With a lower
// epoch, agents would refuse the cluster record as stale, and servers would treat the new epoch
// marker (the primary's first transaction) as an older marker.
func firstEpoch(w World) cluster.Epoch {
	newest := cluster.Epoch(0)
	for _, n := range w.Settings.Nodes {
		f := w.fact(n.Name)
		newest = max(newest, f.NewestSeenEpoch, f.Server.Marker)
	}
	return newest + 1
}

// initialForcedEpoch returns Record.ForcedEpoch for the first cluster record. That is 0 for a new
// cluster. If the store was re-created, it is the record's own epoch, because an earlier election
// may have been forced.
func initialForcedEpoch(w World) cluster.Epoch {
	if first := firstEpoch(w); first > 1 {
		return first
	}
	return 0
}

// adoptPrimary starts the first epoch with p as primary, without an election. p is the server that
// clients already write to, the source of all others, or the only server that is not empty. Empty
// servers get a copy of its data afterwards.
// Until a replica acknowledges the epoch marker (the primary's first transaction),
// any election needs the data of p.
func adoptPrimary(w World, p cluster.NodeName) Outcome {
	var members, empty []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		switch f := w.fact(n).Server; {
		case n == p:
		case w.Settings.IsValidSource(n, w.replicationSourceOf(n), p):
			if !w.Settings.IsCascading(n) {
				members = append(members, n)
			}
		case f.Empty:
			empty = append(empty, n)
		default:
			return noChange(cluster.NoCompleteReplica, fmt.Sprintf(
				"%s is writable, but %s does not replicate from it and has its own data: make it a replica, or set %s read-only so that Baton holds an election", p, n, p))
		}
	}

	if why := w.whyPositionsPreventAdoption(p, members); why != "" {
		return noChange(cluster.PositionUnverified, why)
	}
	members = slices.DeleteFunc(members, w.isPositionCheckStalled)

	why := fmt.Sprintf("%s is writable and the others replicate from it", p)
	if w.fact(p).Server.ReadOnly {
		why = fmt.Sprintf("the others replicate from %s", p)
	}
	first := cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: firstEpoch(w), Phase: cluster.PhasePromoting,
		Primary: p, ForcedEpoch: initialForcedEpoch(w)}
	switch {
	case len(empty) == 0:
	case !w.clusterHasData():
		first.EmptyBootstrapEpoch = first.Epoch
		why = fmt.Sprintf("all servers are empty, and %s is writable", p)
	case w.Settings.IsStrictAcrossSites() && !slices.ContainsFunc(members, func(m cluster.NodeName) bool { return !w.Settings.AreAtSameSite(p, m) }):
		return noChange(cluster.NoCompleteReplica, fmt.Sprintf(
			"%s has the data and %s are empty: commits would wait for another site (durability.across_sites: strict), so the copy could not start. Set across_sites: true until the other nodes have the data", p, formatNames(empty)))
	case len(members) == 0 && w.Settings.Durability == cluster.Lossless && w.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait:
		return noChange(cluster.NoCompleteReplica, fmt.Sprintf(
			"%s has the data and %s are empty: commits would wait for acknowledgements (durability.alone: wait), and a server with waiting commits cannot be copied. Set alone: continue until the other nodes have the data", p, formatNames(empty)))
	default:
		why = fmt.Sprintf("%s has the data, and %s will get a copy", p, formatNames(empty))
	}

	w.Record = first
	if w.Settings.Durability == cluster.Lossless {
		w.Record.Quorums = []cluster.AckQuorum{{Primary: p, K: w.Settings.Acks}}
	}
	first.Quorums = appendAckQuorum(w, first.Epoch, p, w.Settings.SelectAckSet(p, members))
	return replaceRecord(first, cluster.Bootstrapped, why)
}
