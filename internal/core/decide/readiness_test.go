package decide

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

type nodeNames = []cluster.NodeName

func ackSet(members ...cluster.NodeName) change {
	return record(func(r *cluster.Record) { r.Quorums[0].Members = members })
}

func externalStore(members ...cluster.NodeName) change {
	return func(w *World) {
		w.External = true
		fact("db1", func(f *cluster.Fact) { f.Store.Members = members })(w)
	}
}

func cannotReachMembers(n cluster.NodeName, members ...cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) { f.Store.Unreachable = members })
}

// withWitnesses adds nodes without a server.
func withWitnesses(names ...cluster.NodeName) change {
	return func(w *World) {
		for _, n := range names {
			w.Settings.Nodes = append(w.Settings.Nodes, cluster.Node{Name: n, Role: cluster.WitnessRole})
			w.Facts[n] = Seen[cluster.Fact]{Value: cluster.Fact{Node: n, ConfigHash: "c1", Mode: cluster.ModeActive}, At: noon}
		}
	}
}

// leaseKeptByNodes makes all nodes voters that reach each other.
func leaseKeptByNodes(w *World) {
	w.Record = w.Record.WithVoters(w.Settings.NodeNames())
	for _, n := range w.Settings.NodeNames() {
		fact(n, func(f *cluster.Fact) {
			f.Links = slices.DeleteFunc(w.Settings.NodeNames(), func(m cluster.NodeName) bool { return m == n })
		})(w)
	}
}

func linkedTo(n cluster.NodeName, peers ...cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) { f.Links = peers })
}

func raises(n cluster.NodeName, why cluster.Reason) change {
	return fact(n, func(f *cluster.Fact) {
		f.Conditions = append(f.Conditions, cluster.Condition{Reason: why, Detail: "detail"})
	})
}

func filtered(n cluster.NodeName, filter string) change {
	return fact(n, func(f *cluster.Fact) { f.Server.Filters, f.Server.UnfitReason = []string{filter}, filter })
}

func positioned(n cluster.NodeName, executed, received string) change {
	return fact(n, func(f *cluster.Fact) {
		f.Server.Executed, f.Server.Replica.Received = position(executed), position(received)
	})
}

// summary is a verdict in one line, without the details.
func summary(r cluster.Readiness) string {
	text := string(r.State)
	if r.Winner != "" {
		text += " " + string(r.Winner)
	}
	if r.MayLoseWrites {
		text += " lossy"
	}
	for _, why := range r.Reasons {
		text += fmt.Sprintf(", %s", why.Reason)
		if why.Node != "" {
			text += fmt.Sprintf("(%s)", why.Node)
		}
	}
	return text
}

func TestAssessReadiness(t *testing.T) {
	paused := record(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "ann"} })
	observing := func(f *cluster.Fact) { f.Mode = cluster.ModeObserve }
	otherConfig := func(f *cluster.Fact) { f.ConfigHash = "c2" }
	broken := func(f *cluster.Fact) { f.Server.Replica.Broken, f.Server.Replica.Applier = true, false }
	purged := func(f *cluster.Fact) { f.Server.Purged = position("0-1-60") }
	never := func(w *World) { w.Settings.Nodes[1].NeverPromote, w.Settings.Nodes[2].NeverPromote = true, true }
	db3Down := func(w *World) { silent("db3")(w); ackSet("db2")(w) }
	db3IsWitness := func(w *World) { w.Settings.Nodes[2].Role = cluster.WitnessRole; ackSet("db2")(w) }

	for name, tt := range map[string]struct {
		changes []change
		want    string
	}{
		"healthy":                   {nil, "ready db2"},
		"healthy, lease by voters":  {[]change{leaseKeptByNodes}, "ready db2"},
		"two servers and a witness": {[]change{db3IsWitness}, "ready db2"},

		"a member does not log what it replicates": {[]change{fact("db3", func(f *cluster.Fact) { f.Server.LogUpdates = false })},
			"at-risk db2, " + string(cluster.RejectedNoBinLog) + "(db3)"},
		"a member that is never promoted is newer": {[]change{func(w *World) { w.Settings.Nodes[2].NeverPromote = true },
			fact("db2", func(f *cluster.Fact) { f.Server.Version = "10.11.6" }),
			fact("db3", func(f *cluster.Fact) { f.Server.Version = "11.8.2" })}, "at-risk db2, newer-server(db3)"},
		"a member offers no TLS": {[]change{fact("db2", func(f *cluster.Fact) { f.Server.Connection.NeedsTLS = true }),
			fact("db3", func(f *cluster.Fact) { f.Server.Connection.Support = cluster.TLSNone })}, "at-risk db2, replication-tls(db3)"},

		"one of three hosts down": {[]change{db3Down}, "not-possible, no-store-quorum"},
		"host down, store just back from an outage": {[]change{db3Down, func(w *World) { w.HeardAt = noon }},
			"not-possible, no-store-quorum"},
		"host down, its stored fact just read": {[]change{func(w *World) {
			w.Facts["db3"] = Seen[cluster.Fact]{Value: w.fact("db3"), At: noon, AgeUnknown: true}
		}}, "not-possible, no-store-quorum"},
		"witness down":                        {[]change{db3IsWitness, silent("db3")}, "not-possible, no-store-quorum"},
		"one of four hosts down":              {[]change{withWitnesses("w1"), silent("w1")}, "not-possible, no-store-quorum"},
		"one of five hosts down":              {[]change{withWitnesses("w1", "w2"), db3Down}, "ready db2"},
		"store members of the replicas apart": {[]change{cannotReachMembers("db2", "db3")}, "not-possible, no-store-quorum"},
		"a new member has no vote yet": {[]change{fact("db1", func(f *cluster.Fact) { f.Store.Members = nodeNames{"db1", "db2"} })},
			"not-possible, no-store-quorum"},
		"store alarm": {[]change{fact("db3", func(f *cluster.Fact) { f.Store.Alarm = "db3 raises NOSPACE" })},
			"not-possible, store-filling"},
		"external store, one host down": {[]change{externalStore("e1", "e2", "e3"), db3Down}, "ready db2"},
		"external store with a member on the primary's host and one down": {[]change{externalStore("db1", "e2", "e3"),
			cannotReachMembers("db2", "e3"), cannotReachMembers("db3", "e3")}, "not-possible, no-store-quorum"},
		"a member of the ack set has lost the external store": {[]change{externalStore(),
			func(w *World) { w.WithoutStore = nodeNames{"db3"} }}, "not-possible lossy, awaiting-promises"},
		"external store, voters without a majority": {[]change{externalStore(), leaseKeptByNodes, db3Down},
			"not-possible, no-lease-quorum"},
		"replicas reach only the primary's agent": {[]change{leaseKeptByNodes, linkedTo("db2", "db1"), linkedTo("db3", "db1")},
			"not-possible, no-lease-quorum"},
		"one link missing among five": {[]change{withWitnesses("w1", "w2"), leaseKeptByNodes, linkedTo("db2", "db1", "db3", "w1")},
			"at-risk db2, survivors-partitioned(db2)"},
		"a replica cannot reach the winner's server": {[]change{sees("db3", cluster.HealthDown, "db2")},
			"at-risk db2, survivors-partitioned(db3)"},
		"no store contact": {[]change{func(w *World) { w.StoreSilent = true }}, "not-possible, store-silent"},
		"store went back":  {[]change{func(w *World) { w.WentBack = "older" }}, "not-possible, store-went-back"},
		"newer schema":     {[]change{func(w *World) { w.Unreadable = "newer" }}, "not-possible, newer-schema"},

		"paused":                     {[]change{paused}, "not-possible, paused"},
		"paused with a dead primary": {[]change{paused, silent("db1")}, "not-possible, paused"},
		"replicas observe": {[]change{fact("db2", observing), fact("db3", observing)},
			"not-possible lossy, observe-only, awaiting-promises"},
		"not managed":            {[]change{func(w *World) { w.RecordRev = 0 }, fact("db2", observing)}, "not-possible, observe-only"},
		"election in progress":   {[]change{electingAfterDb1}, "not-possible, no-primary"},
		"switchover in progress": {[]change{phase(cluster.PhaseHandoff, 0)}, "at-risk db2, switch-in-progress"},
		"lease not taken":        {[]change{func(w *World) { w.Lease.Holder = "" }}, "not-possible, switch-in-progress"},
		"the cool-down does not apply to a lost host": {
			[]change{record(func(r *cluster.Record) { r.FailoverTimes = []int64{999_999} })}, "ready db2"},
		"hourly limit reached": {[]change{record(func(r *cluster.Record) { r.FailoverTimes = []int64{999_000, 999_100, 1_000_000} })},
			"at-risk db2, too-many-failovers"},
		"replicas' configurations differ":     {[]change{fact("db3", otherConfig)}, "not-possible, config-differs"},
		"the primary's configuration differs": {[]change{fact("db1", otherConfig)}, "at-risk db2, config-differs"},

		"one replica in maintenance":  {[]change{inMaintenance("db2")}, "ready db3"},
		"all replicas in maintenance": {[]change{inMaintenance("db2", "db3")}, "not-possible, nobody-to-promote"},
		"all replicas never":          {[]change{never}, "not-possible, nobody-to-promote"},
		"a held replica outside the ack set": {[]change{fact("db2", func(f *cluster.Fact) { f.HoldReason = "errant" }), ackSet("db3")},
			"ready db3"},
		"a held member of the ack set": {[]change{fact("db2", func(f *cluster.Fact) { f.HoldReason = "errant" })},
			"not-possible lossy, awaiting-promises"},
		"the only replica is broken":     {[]change{db3IsWitness, fact("db2", broken)}, "not-possible, nobody-to-promote"},
		"a broken member of the ack set": {[]change{fact("db2", broken)}, "at-risk db3, replication-broken(db2)"},
		"the winner's disk is full":      {[]change{raises("db2", cluster.DiskUnfit)}, "at-risk db2, disk-unfit(db2)"},
		"no replica would remain to acknowledge": {[]change{db3IsWitness, func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }},
			"at-risk db2, too-few-ack-replicas"},

		"asynchronous": {[]change{record(func(r *cluster.Record) { r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}} })},
			"at-risk db2 lossy, asynchronous"},
		"empty ack set":             {[]change{ackSet()}, "not-possible lossy, awaiting-promises, ack-set-empty(db1)"},
		"semi-sync off":             {[]change{raises("db1", cluster.SemiSyncOff)}, "at-risk db2 lossy, semi-sync-off(db1)"},
		"foreign semi-sync replica": {[]change{raises("db1", cluster.SemiSyncForeignReplica)}, "at-risk db2 lossy, semi-sync-stranger(db1)"},
		"foreign replica gone, its commits not yet replicated": {
			[]change{fact("db1", func(f *cluster.Fact) { f.ForeignAcks.Uncompensated = true })}, "at-risk db2 lossy, semi-sync-stranger(db1)"},
		"foreign replica compensated": {[]change{fact("db1", func(f *cluster.Fact) { f.ForeignAcks.Count = 1 })}, "ready db2"},
		"channel from outside": {[]change{fact("db1", func(f *cluster.Fact) { f.Server.Channels = []cluster.Channel{{Name: "feed", Running: true}} })},
			"at-risk db2, channel-left-behind(db1)"},
		"the primary's history changed": {[]change{raises("db1", cluster.HistoryChanged)}, "at-risk db2 lossy, history-changed(db1)"},
		"a write on a replica that is not held yet": {[]change{positioned("db3", "0-1-100,0-3-90", "0-1-100"),
			fact("db3", func(f *cluster.Fact) { f.Server.ID = 3 })}, "at-risk db2, errant-transactions(db3)"},
		"cloned servers": {[]change{raises("db3", cluster.ClonedServer)}, "at-risk db2, cloned-server(db3)"},
		"filter on a member of the ack set": {[]change{filtered("db2", "replicate_ignore_db = a")},
			"at-risk db3 lossy, replication-filter(db2)"},
		"filter outside the ack set": {[]change{filtered("db2", "replicate_ignore_db = a"), ackSet("db3")}, "ready db3"},
		"binary log filter on the primary": {[]change{filtered("db1", "binlog_ignore_db = a")},
			"at-risk db2 lossy, replication-filter(db1)"},
		"replication filter on the primary": {[]change{filtered("db1", "replicate_ignore_db = a")}, "ready db2"},

		"purged logs that no replica needs": {[]change{fact("db2", purged)}, "ready db2"},
		"the winner has purged what a replica lacks": {[]change{fact("db2", purged), positioned("db3", "0-1-50", "0-1-50")},
			"at-risk db2, binlog-purged(db2)"},
		"the winner's source has purged what it lacks": {[]change{fact("db2", purged), positioned("db3", "0-1-50", "0-1-50"),
			inMaintenance("db2")}, "at-risk db3, binlog-purged(db2)"},
		"a lagging member of the ack set": {[]change{positioned("db3", "0-1-50", "0-1-100"),
			func(w *World) { w.Lags = map[cluster.NodeName]cluster.Lag{"db3": {Known: true, Time: time.Hour}} }}, "at-risk db2, replica-lag(db3)"},
		"a lag within timing.handoff": {
			[]change{func(w *World) {
				w.Lags = map[cluster.NodeName]cluster.Lag{"db3": {Known: true, Time: w.Settings.HandoffTimeout}}
			}}, "ready db2"},
		"the newer reading of two current replicas does not decide": {[]change{positioned("db3", "0-1-120", "0-1-120"),
			func(w *World) { w.PrimaryHad.Recently = position("0-1-90") }}, "ready db2"},
		"a replica that is not current loses": {[]change{positioned("db3", "0-1-120", "0-1-120"),
			func(w *World) { w.PrimaryHad.Recently = position("0-1-110") }}, "ready db3"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(tt.changes...)
			got := AssessReadiness(w, noon)
			if summary(got) != tt.want {
				t.Errorf("got  %s\nwant %s\n%+v", summary(got), tt.want, got)
			}
			for _, n := range w.Settings.NodeNames() {
				if w.Facts[n].AgeUnknown {
					continue // it is down
				}
				if diff := cmp.Diff(got, AssessReadiness(w.seenBy(n), noon)); diff != "" {
					t.Errorf("%s has another verdict (-db2 +%s):\n%s", n, n, diff)
				}
			}
		})
	}
}

func TestExplain_ObserverForecastCountsQuorum(t *testing.T) {
	got := Explain(newWorld(silent("db3"), ackSet("db2")), noon).IfLost
	if got == nil || got.Next != nil || got.Why != cluster.NoStoreQuorum {
		t.Errorf("with one of three hosts down the forecast is %+v", got)
	}
}

func TestPreviewFailover(t *testing.T) {
	paused := record(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "ann"} })
	blocked := []change{externalStore(), electingAfterDb1, phase(cluster.PhaseElecting, time.Minute), silent("db1"), silent("db3")}
	type result struct {
		Refused, Lossy bool
		Winner         cluster.NodeName
		Blocked        cluster.Reason
	}
	for name, tt := range map[string]struct {
		changes []change
		to      cluster.NodeName
		force   bool
		want    result
	}{
		"healthy":                     {want: result{Winner: "db2"}},
		"to a named node":             {to: "db3", want: result{Winner: "db3"}},
		"force that is not needed":    {force: true, want: result{Winner: "db2"}},
		"paused with a dead primary":  {changes: []change{paused, silent("db1")}, want: result{Winner: "db2"}},
		"one of three hosts down":     {changes: []change{silent("db3")}, want: result{Winner: "db2"}},
		"blocked election":            {changes: blocked, want: result{Refused: true}},
		"blocked election, forced":    {changes: blocked, force: true, want: result{Winner: "db2", Lossy: true}},
		"no store contact":            {changes: []change{func(w *World) { w.StoreSilent = true }}, want: result{Refused: true}},
		"dead primary, empty ack set": {changes: []change{silent("db1"), ackSet()}, want: result{Blocked: cluster.AwaitingPromises}},
	} {
		t.Run(name, func(t *testing.T) {
			p := PreviewFailover(newWorld(tt.changes...), tt.to, tt.force, noon)
			got := result{Refused: p.Refused != "", Lossy: p.MayLoseWrites, Winner: p.Choice.Winner, Blocked: p.Blocked.Reason}
			if got != tt.want {
				t.Errorf("got %+v, want %+v: %+v", got, tt.want, p)
			}
		})
	}
}
