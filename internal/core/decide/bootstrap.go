package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// bootstrap writes the first record of a cluster. It waits until every node's
// agent has reported, for a node that is missing could be the one that clients
// write to. One writable server is adopted as it is; if none is writable, the
// one that the others replicate from, else the one that holds everything, is
// elected like after a failure. A node marked never is adopted only if it is writable already.
func bootstrap(w World, now cluster.Instant) Outcome {
	var missing, observing, writable, sources []cluster.NodeName
	for _, n := range w.Settings.Nodes {
		f := w.fact(n.Name)
		switch {
		case !w.fresh(n.Name, now, w.staleAfter()):
			missing = append(missing, n.Name)
		case n.Role == cluster.WitnessRole:
		case f.Server.State != cluster.ServerUp:
			missing = append(missing, n.Name)
		case f.Mode == cluster.ModeObserve:
			observing = append(observing, n.Name)
		default:
			if !f.Server.ReadOnly {
				writable = append(writable, n.Name)
			}
			if s := w.sourceOf(n.Name); s != "" && !slices.Contains(sources, s) {
				sources = append(sources, s)
			}
		}
	}

	switch {
	case len(missing) > 0:
		return stay(cluster.AwaitingNodes, fmt.Sprintf("not heard of, or without an answering server: %s", list(missing)))
	case len(observing) > 0:
		return stay(cluster.ObserveOnly, fmt.Sprintf(
			"%s only observe: nothing could fence or promote their servers (mode: active)", list(observing)))
	case len(w.differing(now)) > 0:
		return stay(cluster.ConfigDiffers, fmt.Sprintf("%s runs with other settings than %s", list(w.differing(now)), w.Self))
	case len(writable) > 1:
		return stay(cluster.MultipleWritable, fmt.Sprintf(
			"%s are writable: set read_only on all but the one that clients use", list(writable)))
	case len(writable) == 1:
		return adopt(w, writable[0])
	}

	if holders := w.holders(); len(holders) == 1 && len(w.Settings.DataNodes()) > 1 {
		if n, _ := w.Settings.Node(holders[0]); n.NeverPromote {
			return stay(cluster.NoEligibleCandidate, fmt.Sprintf(
				"only %[1]s has data, and it is marked never: restore the data on another node, or remove never: true from %[1]s until the others have a copy", n.Name))
		}
		return adopt(w, holders[0])
	}
	first := cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: firstEpoch(w),
		Phase: cluster.PhaseElecting, ForcedEpoch: unknownBefore(w),
		// Nothing was promised to anybody yet, so every data node is asked.
		Quorums: []cluster.AckQuorum{{Members: w.Settings.DataNodes(), K: 1}}}
	if len(sources) == 1 && w.sourceOf(sources[0]) == "" {
		if n, _ := w.Settings.Node(sources[0]); !n.NeverPromote {
			first.Candidate = n.Name
		}
	}
	if !w.hasData() {
		first.EmptyBootstrapEpoch = first.Epoch
	}
	return swap(first, cluster.Bootstrapped, "no server is writable: all are asked what they hold")
}

// sourceOf is the node that n replicates from. Its server may know the source by a name, or
// by an address on another network; then the source's server_id tells. A stranger's server
// may have the same one, as 1 is every server's: so n must have nothing that the node lacks.
func (w World) sourceOf(n cluster.NodeName) cluster.NodeName {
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

// firstEpoch is 1, unless the nodes remember terms of a store that is gone: then
// it is greater than all of them, or agents would refuse the record as an old one
// and servers take its marker for an older term's.
func firstEpoch(w World) cluster.Epoch {
	newest := cluster.Epoch(0)
	for _, n := range w.Settings.Nodes {
		f := w.fact(n.Name)
		newest = max(newest, f.NewestSeenEpoch, f.Server.Marker)
	}
	return newest + 1
}

// unknownBefore is the first epoch of a store that is founded anew: what its
// predecessor had decided by force nobody knows.
func unknownBefore(w World) cluster.Epoch {
	if first := firstEpoch(w); first > 1 {
		return first
	}
	return 0
}

// adopt begins the first term with the server that has the data: the one that
// clients write to already, or the only one that is not empty. Empty servers get a
// copy of it afterwards. Until its marker is acknowledged, only its own data may be
// elected.
func adopt(w World, p cluster.NodeName) Outcome {
	var members, empty []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		switch f := w.fact(n).Server; {
		case n == p:
		case w.sourceOf(n) == p:
			members = append(members, n)
		case f.Empty:
			empty = append(empty, n)
		default:
			return stay(cluster.NoCompleteReplica, fmt.Sprintf(
				"%s is writable, but %s does not replicate from it and has data of its own: point it there, or set %s read-only to let baton elect", p, n, p))
		}
	}

	why := fmt.Sprintf("%s is writable and the others replicate from it", p)
	first := cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: firstEpoch(w), Phase: cluster.PhasePromoting,
		Primary: p, ForcedEpoch: unknownBefore(w)}
	switch {
	case len(empty) == 0:
	case !w.hasData():
		first.EmptyBootstrapEpoch = first.Epoch
		why = fmt.Sprintf("all servers are empty, and %s is writable", p)
	case len(members) == 0 && w.Settings.Durability == cluster.Lossless && w.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait:
		return stay(cluster.NoCompleteReplica, fmt.Sprintf(
			"%s has the data, and %s are empty: commits would wait for acknowledgements (durability.alone: wait), and no copy can be made of a server whose commits wait. Write alone: continue until the others have the data", p, list(empty)))
	default:
		why = fmt.Sprintf("%s has the data, and %s get a copy of it", p, list(empty))
	}

	w.Record = first
	if w.Settings.Durability == cluster.Lossless {
		w.Record.Quorums = []cluster.AckQuorum{{Primary: p, K: w.Settings.Acks}}
	}
	first.Quorums = term(w, first.Epoch, p, w.Settings.SelectAckSet(p, members))
	return swap(first, cluster.Bootstrapped, why)
}
