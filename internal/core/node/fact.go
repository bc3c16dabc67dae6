package node

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// Own is this node's fact but for what depends on the rest of the input.
func (n *Node) Own() cluster.Fact {
	return cluster.Fact{
		Schema: cluster.SchemaVersion, Node: n.Self, Agent: n.Agent, Mode: n.Mode, ConfigHash: n.Config, RulesHash: n.Rules,
		SettingsVersion: n.Version, Build: n.Build,
		Epoch: n.Board.Record.Epoch, RecordRev: n.Acted, NewestSeenEpoch: n.Board.Newest, Server: n.Server,
		Promise: n.Promise, FencedEpoch: n.Fenced, ClientsReset: n.ClientsReset, FinalPosition: n.Drained, ARPMutedEpoch: n.Muted,
		MarkerAckedEpoch: n.Marked, EndpointsEpoch: n.Endpoints,
		Gate: n.gateShown(), CutReplicas: n.CutFor, CutPosition: n.CutAt, PendingCuts: n.Plan.Cutting, Addresses: n.Addresses, Readers: n.Readers,
		MACs: n.MACs, LinkKey: n.LinkKey, Realtime: n.Realtime,
		CheckBreaches: n.Strains, EndpointStatuses: n.Leads, PlannedSteps: n.Would, MissingPrerequisites: n.Lacks, Errant: n.Divergence.Errant,
		ForeignAcks: n.Foreign.Acks, HoldReason: n.whyHeld(), ErrantReport: n.lost(),
		RejoinResult: n.Rejoined, RejoinProgress: n.Rejoining, PreheatResult: n.Preheated,
	}
}

// whyHeld says why this server does not follow; empty if nothing keeps it.
func (n *Node) whyHeld() string {
	return cmp.Or(n.Host.Unfinished, n.Host.Rewinding, n.Board.Record.HistoryHoldReason(n.Self, n.Server), n.Divergence.Held())
}

// lost is what the errant transactions did, as far as it is known of these very ones:
// what becomes of them is decided by it.
func (n *Node) lost() cluster.ErrantSummary {
	if n.Divergence.Errant.IsZero() || !n.Divergence.Errant.Equal(n.LostOf) {
		return cluster.ErrantSummary{}
	}
	return n.Lost
}

// gateShown is the gate as people see it. One that only remembers what was asked
// of it is none.
func (n *Node) gateShown() string {
	if n.Host.NoCut {
		return string(reconcile.GateMissing)
	}
	return string(n.Host.Gate)
}

// compose completes the own fact with what follows from the whole input.
func (n *Node) compose(in reconcile.Input, wall time.Time) cluster.Fact {
	f := n.Own()
	f.ServingEpoch = reconcile.Serving(in)
	f.Server.WriteError, f.Server.WriteErrorReason = n.CannotWrite, n.CannotWriteWhy
	f.Server.UnfitReason, f.Server.Filters = n.Unfit, n.Filters
	f.Server.CommitsBlocked = n.CommitsBlocked
	f.Store = n.Store
	f.RunsCatchUp, f.CatchUp = true, n.catchUpProgress()
	f.Network, f.BlockedBy = n.Network, n.blockedBy()
	f.Progress = n.Progress + "|" + f.Server.Executed.String()
	if r := n.Board.Record; r.Primary == n.Self && (f.ServingEpoch == 0 && r.Phase == cluster.PhaseSteady ||
		r.Phase == cluster.PhaseHandoff && n.Plan.Waits != "") {
		f.Progress = n.Plan.Waits
	}
	f.WallTime = wall.Unix()
	n.Assess(f)
	n.assessHistory(f, in.Now)
	f.Conditions = n.Conditions.list(wall)
	return f
}

// publish returns the own fact to be written if something of it matters now, or
// if it is time for the beat. Outside of a switch a new position alone waits for
// the beat.
func (n *Node) publish(f cluster.Fact, now cluster.Instant) *cluster.Fact {
	if n.rush(now) != 0 && reflect.DeepEqual(n.awaited(n.published), n.awaited(f)) {
		return nil
	}

	beat := n.often()
	// Without a record nobody waits for an agent that only observes.
	calm := n.Board.Record.Phase == cluster.PhaseSteady || n.Board.RecordRev == 0 && n.Mode == cluster.ModeObserve
	if !calm || n.Board.Record.Joining != "" || f.Server.SemiSyncSource.Stuck {
		// With each of these news a replica repeats an acknowledgement that got lost.
		beat = n.Settings.PollInterval()
	}
	// A new primary has been chosen by what all had: nobody waits for positions then.
	positions := !calm && n.Board.Record.Phase != cluster.PhasePromoting
	was, is := essence(n.published, positions), essence(f, positions)
	if now.Sub(n.publishedAt) < n.Settings.PollInterval() {
		// Nobody waits for it, and it goes out with the next news: in a switch every write
		// costs all hosts time that clients wait for.
		was.RecordRev = is.RecordRev
	}
	if now.Sub(n.publishedAt) < beat && reflect.DeepEqual(was, is) {
		return nil
	}
	f.Seq = n.published.Seq + 1
	n.published, n.publishedAt = f, now
	return &f
}

// often is how often what has not changed is written anew: seldom where beats tell that it is
// still so, which they can only of what the store has from this agent.
func (n *Node) often() time.Duration {
	if n.links.all && n.Board.Facts[n.Self].Value.Agent == n.Agent && len(n.Board.Unreadable) == 0 {
		return seldom * n.Settings.HeartbeatInterval
	}
	return n.Settings.HeartbeatInterval
}

// essence is a fact without what changes all the time. With every commit that is so of positions.
func essence(f cluster.Fact, positions bool) cluster.Fact {
	f.Seq, f.WallTime, f.Server.ReadCount = 0, 0, 0
	f.Server.Replica.Backlog, f.Server.Replica.AppliedTo = cluster.Backlog{}, cluster.LogPosition{}
	if !positions {
		f.Server.Executed, f.Server.Replica.Received, f.Progress = gtid.Set{}, gtid.Set{}, ""
		f.Server.SemiSyncSource.Waiting = 0
	}
	return f
}

// Conditions are what is out of order here, by reason.
type Conditions map[cluster.Reason]cluster.Condition

// Put sets the condition, or clears it if there is nothing to say.
func (c Conditions) Put(reason cluster.Reason, detail string) {
	if detail == "" {
		delete(c, reason)
		return
	}
	if old, ok := c[reason]; ok && old.Detail == detail {
		return
	}
	c[reason] = cluster.Condition{Reason: reason, Detail: detail}
}

// list returns all of them, sorted. Those that are new since the last look are
// dated with this one.
func (c Conditions) list(wall time.Time) []cluster.Condition {
	var all []cluster.Condition
	for _, r := range slices.Sorted(maps.Keys(c)) {
		if v := c[r]; v.Since == "" {
			v.Since = wall.UTC().Format(time.RFC3339)
			c[r] = v
		}
		all = append(all, c[r])
	}
	return all
}
