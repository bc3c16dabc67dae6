// Package node answers what one node makes of what it has seen: which facts its
// decisions and its steps rest on, what it says of itself, and when.
//
// It joins decide and reconcile and is joined to the world by package agent, in
// production, and by package sim, in virtual time. It never reads a clock, the
// store or the host: what came of those is told to it. The rule that must not be
// broken: what this node says of itself was so when it was said, and a word that
// others count on (a promise, a cut, a record acted upon) is taken back before
// what it speaks of is undone.
package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// Node is one node: who it is, what it has seen, and what it has done.
type Node struct {
	Self     cluster.NodeName
	Agent    string // incarnation
	Mode     cluster.Mode
	Build    string
	Settings cluster.Settings
	Sites    []string
	Config   string // hash of the settings
	Rules    string // hash of those that elections and the lease rest on
	// Akin are the rules of nodes with which this one may decide although theirs differ.
	Akin []string
	// Version is that of the cluster's settings among them; 0: the file says all.
	Version int

	Board Board

	// What this host looks like, as observed.
	Server    cluster.ServerFact
	readAt    cluster.Instant // when the newest reading that was answered began
	effects   []effect        // of steps on the server, which a reading under way may not show
	Host      reconcile.Host
	Addresses []string
	MACs      []string
	Realtime  bool

	WantRealtime bool
	Leaving      bool // this agent is being stopped: it gives up whatever it has

	// What this host has done, as the steps reported it.
	Promise *cluster.Promise
	Fenced  cluster.Epoch
	// ClientsReset is the newest epoch whose clients here have all been reset.
	ClientsReset cluster.Epoch
	Drained      *cluster.Position
	Muted        cluster.Epoch
	Marked       cluster.Epoch
	Endpoints    cluster.Epoch
	CutAt        gtid.Set
	CutFor       []cluster.NodeName // whose cut CutAt was read after
	Unsure       uint64             // the reading from which on a step that failed has surely had its effect or none
	Acted        cluster.Revision   // newest record that no step of an earlier one is on its way against
	// Rejoined is what came of the newest rejoin here, and Rejoining how far one
	// under way has come.
	Rejoined  *cluster.RejoinResult
	Rejoining string
	// Preheated is what came of preheating this replica last, for people.
	Preheated string
	// CannotWrite says how writes have been failing for the hang limit.
	CannotWrite    string
	CannotWriteWhy cluster.Reason
	CommitsBlocked string   // see cluster.ServerFact
	Unfit          string   // what clients would lose with this server, by its settings
	Filters        []string // its replication and binary log filters
	Progress       string
	Strains        []cluster.CheckBreach    // what layer 4 finds here
	Leads          []cluster.EndpointStatus // where the endpoints lead that this node sets
	Network        cluster.HealthResult     // the clients', as it is tracked here
	Unbound        string                   // why the addresses could not be bound at the last attempt
	Readers        []string                 // the addresses for readers that this host has

	// Would and Lacks are what an agent that only observes tells people: the steps
	// that this host would take, and what is in the way of that.
	Would, Lacks []string

	Foreign      reconcile.ForeignTracker
	ForeignHosts string // addresses of the replicas outside the cluster, for operators
	// OutsideSource is the source of the default replication channel while that is the operator's
	// (classifyDefaultChannel). The agent keeps it across restarts.
	OutsideSource string

	Divergence reconcile.Divergence
	Lost       cluster.ErrantSummary // what errant transactions did
	LostOf     gtid.Set              // which those were
	AckSilent  map[cluster.NodeName]cluster.Instant
	Joins      decide.JoinBackoff
	Afar       decide.RemoteAckState
	Conditions Conditions
	View       map[cluster.NodeName]cluster.NodeView
	ViewNews   bool
	veiled     map[cluster.NodeName]cluster.Instant

	Store    cluster.StoreFact // the store's members, as last probed
	External bool              // the store is somebody else's
	HasLink  bool              // there are certificates for a direct link between the agents
	LinkKey  string            // what this node is known by there if there are none

	links      links
	Lag        Lag                                // earlier positions of the primary
	lags       map[cluster.NodeName]cluster.Lag   // as of the last look
	sharedLags map[cluster.NodeName]time.Duration // see Beat.Lags
	Heard      cluster.Instant                    // when the store said something last that can be believed

	probesBlocked   []cluster.NodeName // whose servers refuse this host's probes with error 1129
	nextToReconnect cluster.Instant    // since when this replica is next to repair its channel; 0: it is not

	checkpoint checkpoint

	handing handing
	stuck   cluster.Instant // since when the primary says that commits are; 0: it does not

	CatchUp    cluster.CatchUp // the latest one on this node
	catchingUp bool            // a switchover waits for it

	Hooks   decide.HookState
	Outcome decide.Outcome
	Plan    reconcile.Plan

	published   cluster.Fact // what was said last, and when
	publishedAt cluster.Instant
	viewSeq     uint64
	viewAt      cluster.Instant
	viewed      map[cluster.NodeName]cluster.NodeView // what was said last
}

// Senses are what a look rests on besides what the node has seen.
type Senses struct {
	Now         cluster.Instant
	Wall        time.Time
	Lease       lease.Lease // what the keeper holds
	Extends     bool        // renewals extend the gate
	Vote        lease.Voter
	StoreSilent bool
	StoreAt     cluster.Instant // when the store answered last
	HeardAt     cluster.Instant // when the store last came back after a silence
	Running     []reconcile.Step
}

// Look is what one look came to. The outcome and the plan are the node's own
// fields, too.
type Look struct {
	World   decide.World
	Outcome decide.Outcome
	Input   reconcile.Input
	Plan    reconcile.Plan
	Fact    *cluster.Fact // to be published; nil if there is no need
	View    *cluster.View
	Beat    Beat     // to be told to the others directly, at the next beat
	Inquiry *Inquiry // to be asked of the other voters; nil if there is no need
	// AskStore says that it matters now whether the store answers.
	AskStore bool
	// WakeAt is when to look again although nothing changed.
	WakeAt cluster.Instant
}

// Look looks once: what is so, what should be, what is to be done.
func (n *Node) Look(s Senses) Look {
	now := s.Now
	var look Look
	in := n.Input(s)
	n.Divergence = n.Divergence.Look(in)
	n.Foreign = n.Foreign.Update(in)
	in.Foreign = n.Foreign
	in.Own = n.compose(in, s.Wall)
	in.Own.Links = n.reached(now)
	n.links.all = len(in.Own.Links) == len(n.Settings.Nodes)-1
	look.Fact = n.publish(in.Own, now)
	n.veil(now)
	look.View = n.publishView(now)
	n.measureLags(now)
	look.Beat = n.beat(in.Own)
	look.Beat.StoreSilent = s.StoreSilent
	n.takeOwnBeat(look.Beat, now)
	n.checkpoint = n.checkpoint.update(n, now)

	w := n.World(s)
	n.links.look(&w, now)
	n.sayLinks(w, now)
	n.Joins = n.Joins.Update(w, now)
	w.JoinBackoff = n.Joins
	if n.AckSilent = decide.TrackMissingAcks(n.AckSilent, w, now); s.StoreSilent {
		n.AckSilent = nil // no news is no evidence, and nobody could be removed now
	}
	w.AckMissingSince = n.AckSilent
	n.Afar = n.Afar.Update(w, now)
	w.RemoteAcks = n.Afar
	n.Outcome = decide.Next(w, now)

	in.AckSilent = decide.TimedOutAckMembers(n.AckSilent, n.Settings, now)
	in.AckSpare = n.Afar.RemovableLocalMembers(w, now)
	in.ReconnectTurn = n.hasReconnectTurn(in.Own, now)
	n.trackCatchUp(w, &in)
	n.Plan = reconcile.Next(in)
	n.ForgetCuts(n.Plan)
	look.World, look.Outcome, look.Input, look.Plan = w, n.Outcome, in, n.Plan

	look.WakeAt = sooner(now.Add(n.Settings.PollInterval()), n.Outcome.WakeAt)
	look.WakeAt = sooner(look.WakeAt, n.Plan.WakeAt)
	look.WakeAt = sooner(look.WakeAt, n.rush(now))
	inquiry, next := n.inquire(s.Vote, now)
	look.Inquiry, look.WakeAt = inquiry, sooner(look.WakeAt, next)
	if s.Lease.IsValid(n.Board.Record.Epoch, now) {
		look.WakeAt = sooner(look.WakeAt, s.Lease.Until)
		if doubt := w.VoterTimeoutAt(); doubt != 0 {
			look.AskStore = now >= doubt && s.StoreAt < doubt
			look.WakeAt = sooner(look.WakeAt, max(doubt, now.Add(n.Settings.Lease/16)))
		}
		if at := w.StoreFallbackAt(); at > now {
			look.WakeAt = sooner(look.WakeAt, at)
		}
	}
	return look
}

func sooner(a, b cluster.Instant) cluster.Instant {
	if b != 0 && b < a {
		return b
	}
	return a
}

// SettledSteps notes, after a look's steps were handed out, whether all that run
// are still wanted. Then the record that asked for them is acted upon.
func (n *Node) SettledSteps(settled bool) {
	if settled && n.Server.ReadCount >= n.Unsure {
		n.Acted = n.Board.RecordRev
	}
}

// StepFailed notes that a step failed. It may have taken effect all the same.
// The reading under way may be older than that; the one after it is not.
func (n *Node) StepFailed(s reconcile.Step) {
	if s.Lane == reconcile.LaneServer {
		n.Unsure = n.Server.ReadCount + 2
	}
}

// Input is what this host's steps depend on.
func (n *Node) Input(s Senses) reconcile.Input {
	host := n.Host
	host.Done = maps.Clone(n.Host.Done)
	host.Unextended = host.Gate == reconcile.GateOpenLeased && !s.Extends
	n.handing = n.handing.look(n)
	if p := n.Board.Facts[n.Board.Record.Primary].Value.Server; !p.SemiSyncSource.Stuck || !n.Server.Transactions().Contains(p.Executed) {
		n.stuck = 0
	} else if n.stuck == 0 {
		n.stuck = s.Now
	}
	return reconcile.Input{
		Begun: n.handing.has, Unread: n.handing.epoch != 0 && !n.handing.read,
		Self: n.Self, Settings: n.Settings, Record: n.Board.Record, Rev: n.Board.RecordRev, PhaseAt: n.Board.PhaseAt,
		Own: n.Own(), Host: host, Lease: s.Lease, Bound: n.bound(s), Peers: n.Board.Peers(),
		Running: s.Running, StuckSince: n.stuck, Leaving: n.Leaving, Warned: n.Board.Facts[n.Self].Value.PendingCuts,
		StoreSilent: s.StoreSilent, Now: s.Now,
	}
}

// World is what this node's decisions rest on.
func (n *Node) World(s Senses) decide.World {
	w := decide.World{
		Self: n.Self, ConfigHash: n.Config, RulesHash: n.Rules, CompatibleRules: n.Akin, Settings: n.Settings, Sites: n.Sites,
		Record: n.Board.Record, RecordRev: n.Board.RecordRev, PhaseStartedAt: n.Board.PhaseAt, Lease: n.Board.Lease,
		Facts: n.knownFacts(s.Now), Views: n.Board.Views, Requests: n.Board.Asked(), Announcement: n.Board.Word,
		Checkpoint: n.checkpoint.Checkpoint, Lags: n.lags, Hooks: n.Hooks, CatchUp: n.CatchUp,
		ExternalStore: n.External, StoreRollback: n.Board.WentBack, StoreUnavailable: s.StoreSilent, StoreRespondedAt: s.StoreAt, StoreRecoveredAt: s.HeardAt, WallTime: n.wall(s.Wall, s.Now),
	}

	w.Lease.StoreRecoveredAt, w.Lease.Votes = s.HeardAt, n.count(s.Vote, s.Now)
	if s.Lease.IsValid(n.Board.Record.Epoch, s.Now) {
		w.LeaseHeldUntil = s.Lease.Until
	}
	if why := cmp.Or(n.Board.Unreadable[RecordKey], n.Board.newerLease()); why != nil {
		w.DecodeError = why.Error()
		w.RecordRev = max(w.RecordRev, 1) // there is one: nothing is to be founded
	}
	return w
}

// takeOwnBeat keeps this node's entries on its board as fresh as those of its peers, and in the
// same way. A beat updates only positions, and only in the stored fact that it names, so promises
// and cuts still count only once the store has them.
func (n *Node) takeOwnBeat(beat Beat, now cluster.Instant) {
	if now.Sub(n.links.ownBeatAt) >= n.Settings.HeartbeatInterval {
		n.links.ownBeatAt = now
		n.SawBeat(n.Self, beat, now)
	}
}

// knownFacts are the newest facts. What the own one says of cuts counts only for
// as long as they stand: a node may acknowledge again before that is published.
func (n *Node) knownFacts(now cluster.Instant) map[cluster.NodeName]decide.Observed[cluster.Fact] {
	own, published := n.Board.Facts[n.Self]
	if !published {
		return n.Board.Facts
	}
	facts := maps.Clone(n.Board.Facts)
	own.At = now // it lives, however long ago it has told the store so
	own.Value.CutReplicas = slices.DeleteFunc(slices.Clone(own.Value.CutReplicas),
		func(c cluster.NodeName) bool { return !slices.Contains(n.CutFor, c) })
	facts[n.Self] = own
	return facts
}

// ForgetCuts notes before it is done that nodes are to be let in again.
func (n *Node) ForgetCuts(plan reconcile.Plan) {
	for _, s := range plan.Steps {
		if s.Kind == reconcile.Uncut {
			n.CutFor = slices.DeleteFunc(slices.Clone(n.CutFor),
				func(c cluster.NodeName) bool { return slices.Contains(s.Nodes, c) })
		}
	}
}

// News says what a version of the record was to a node.
type News uint8

// What a version of the record may be.
const (
	Known  News = iota // seen already
	Newer              // it is the present record now
	TooOld             // of an older epoch than has been seen: it is not believed
)

// SawRecord takes in a version of the record from the store.
func (n *Node) SawRecord(r cluster.Record, rev cluster.Revision, now cluster.Instant) News {
	before := n.Board.Record.Epoch
	if r.Epoch < n.Board.Newest {
		n.Board.WentBack = fmt.Sprintf("the record is of epoch %d, and this node has seen epoch %d: the store was restored from an old copy, or is another one; the way out is in docs/reference/reasons.md under %s", r.Epoch, n.Board.Newest, cluster.StoreRolledBack)
		return TooOld
	}
	if !n.Board.SawRecord(r, rev, now) {
		return Known
	}
	if r.Epoch != before {
		n.Progress = fmt.Sprintf("epoch %d", r.Epoch)
	}
	return Newer
}

// Observed takes in what the server looks like, by a reading that began then.
func (n *Node) Observed(s cluster.ServerFact, began cluster.Instant) {
	n.later(&s, began)
	n.classifyDefaultChannel(&s)
	if n.Promise != nil && n.Promise.Incarnation != s.Incarnation && s.State == cluster.ServerUp {
		n.Promise = nil // received but unapplied transactions may be gone: promise anew
	}
	if s.ReadCount != n.Server.ReadCount {
		n.readAt = began
	}
	n.Server = s
}

// ServerGone takes in that the server's process is dying or gone, before any
// reading could notice it, and whether that begins as a shutdown.
func (n *Node) ServerGone(state cluster.ServerState, shutDown bool) {
	n.Server.State = state
	n.Server.ShutDown = n.Server.ShutDown || shutDown
	n.CannotWrite, n.CannotWriteWhy = "", cluster.NoReason
	n.effects = nil
}

// SawGate takes in the gate as it was read from the kernel.
func (n *Node) SawGate(mode reconcile.GateMode, cut, blocked []cluster.NodeName) {
	n.Host.Gate, n.Host.Cut, n.Host.Blocked = mode, cut, blocked
	n.CutFor = slices.DeleteFunc(slices.Clone(n.CutFor), func(c cluster.NodeName) bool { return !slices.Contains(cut, c) })
}

// SawAddresses takes in which addresses are bound here.
func (n *Node) SawAddresses(bound []string, muted bool) {
	n.Addresses, n.Host.Bound, n.Host.Muted = bound, len(bound), muted
}

// HasFenced notes that a fence of epoch is complete.
func (n *Node) HasFenced(epoch cluster.Epoch) {
	n.Fenced = max(n.Fenced, epoch)
	n.Promise, n.Drained = nil, nil
}

// HasCut notes which nodes are cut off, and the position read after that.
func (n *Node) HasCut(cut []cluster.NodeName, at gtid.Set) { n.CutAt, n.CutFor = at, cut }

// HasDone notes that a one-time step has succeeded for an epoch.
func (n *Node) HasDone(kind reconcile.Kind, epoch cluster.Epoch) {
	if n.Host.Done == nil {
		n.Host.Done = map[reconcile.Kind]cluster.Epoch{}
	}
	n.Host.Done[kind] = epoch
}
