package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
)

func atSecond(s float64) cluster.Instant { return cluster.Instant(s * float64(time.Second)) }

func TestPrimaryPositionHistory_MeasuresReplicationLag(t *testing.T) {
	const source = "3e11fa47-71ca-11e1-9e33-c80aa9429562:"
	var history PrimaryPositionHistory // 99 commits a second, then idle from 12 s to 60 s, then one commit
	for _, s := range []struct {
		at  float64
		set string
	}{{10, "1-100"}, {11, "1-199"}, {12, "1-298"}, {60, "1-298"}, {61, "1-299"}, {90, "1-299"}} {
		history.Add(atSecond(s.at), gtid.MustParse(source+s.set))
	}

	for name, tt := range map[string]struct {
		executed string
		at       float64
		want     cluster.Lag
	}{
		"idle primary":               {"1-298", 59, cluster.Lag{Known: true}},
		"committed after reading":    {"1-199", 11.5, cluster.Lag{Known: true}},
		"ahead of the newest sample": {"1-400", 90, cluster.Lag{Known: true}},
		"between two samples":        {"1-149", 20, cluster.Lag{Known: true, Transactions: 149, Time: 9500 * time.Millisecond}},
		"one long transaction":       {"1-298", 90, cluster.Lag{Known: true, Transactions: 1, Time: 29500 * time.Millisecond}},
		"gap of a parallel applier":  {"1-198:200-298", 20, cluster.Lag{Known: true, Transactions: 1, Time: 9010 * time.Millisecond}},
		"older than the history":     {"1-50", 20, cluster.Lag{Known: true, Transactions: 248, Time: 10 * time.Second, LowerBound: true}},
		"read before the history":    {"1-50", 9, cluster.Lag{}},
	} {
		got := history.MeasureLag(gtid.MustParse(source+tt.executed), atSecond(tt.at))
		if got.Known != tt.want.Known || got.Transactions != tt.want.Transactions || got.LowerBound != tt.want.LowerBound ||
			got.Time.Round(time.Millisecond) != tt.want.Time {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestMeasureLags_DoesNotReportUnknownLagAsZero(t *testing.T) {
	type seen = decide.ObservedValue[cluster.Fact]
	for name, change := range map[string]func(*seen){
		"current":     nil,
		"silent":      func(s *seen) { s.At = atSecond(90) },
		"stored only": func(s *seen) { s.AgeUnknown = true },
		"hung":        func(s *seen) { s.Value.Server.State = cluster.ServerHung },
		"refusing":    func(s *seen) { s.Value.Server.LoginError = "access denied" },
		"busy":        func(s *seen) { s.Value.Server.BusyReason = "writing the binary log" },
		"never read":  func(s *seen) { s.Value.Server = cluster.ServerFact{State: cluster.ServerStopped} },
	} {
		for _, changed := range []cluster.NodeName{"db1", "db2"} {
			n := newBusyPrimary(cluster.AckQuorum{}, "").Node
			n.Self = "w1"
			for _, of := range n.Settings.DataNodes() {
				s := seen{At: atSecond(100), Value: cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerUp, Executed: seqPosition(7)}}}
				if of == changed && change != nil {
					change(&s)
				}
				n.Cache.Facts[of] = s
			}
			if n.measureLags(atSecond(100)); n.lags["db2"].Known != (change == nil) {
				t.Errorf("%s is %s: the lag is %+v", changed, name, n.lags["db2"])
			}
		}
	}
}

// A fact that was delayed for seconds by a slow store arrives after newer heartbeats.
func TestMeasureLags_LateStoreUpdateDoesNotCauseFalseLag(t *testing.T) {
	p := newBusyPrimary(cluster.AckQuorum{}, "")
	for range 10 {
		p.tick("boot1", 1)
	}
	p.ReceiveHeartbeat("db2", Heartbeat{Agent: "b", Count: 1, FactSeq: 9, ReadCount: 10, Executed: seqPosition(p.committed), ReadingAge: 1}, p.now)
	if lag := p.tick("boot1", 1).World.Lags["db2"]; !lag.Known || lag.Transactions != 0 {
		t.Errorf("db2 was caught up at its last heartbeat, but its lag is %+v", lag)
	}
}

func TestPrimaryPositionHistory_LagIgnoresTransactionsThatPrimaryLost(t *testing.T) {
	var history PrimaryPositionHistory
	history.Add(atSecond(10), gtid.MustParse("0-1-100,0-3-120"))
	history.Add(atSecond(20), gtid.MustParse("0-1-100"))
	if lag := history.MeasureLag(gtid.MustParse("0-1-100"), atSecond(90)); !lag.IsExact() || lag.Time != 0 {
		t.Errorf("the replica has all transactions of the current primary, but its lag is %+v", lag)
	}
}

func TestMeasureLags_IgnoresPositionsFromBeforeGTIDReset(t *testing.T) {
	n := newBusyPrimary(cluster.AckQuorum{}, "").Node
	n.Self = "w1"
	var stray gtid.Set
	measure := func(second float64, primary, replica, changeID string) cluster.Lag {
		for name, s := range map[cluster.NodeName]cluster.ServerFact{
			"db1": {State: cluster.ServerUp, Executed: gtid.MustParse(primary), History: cluster.HistoryChange{ID: changeID}, StrayPosition: stray},
			"db2": {State: cluster.ServerUp, Executed: gtid.MustParse(replica)},
		} {
			n.Cache.Facts[name] = decide.ObservedValue[cluster.Fact]{At: atSecond(second), Value: cluster.Fact{Server: s}}
		}
		n.measureLags(atSecond(second))
		return n.lags["db2"]
	}
	measure(100, "0-1-5000", "0-1-5000", "")
	if lag := measure(200, "", "", "reset"); lag.Transactions != 0 || !lag.PrimaryPosition.IsZero() {
		t.Errorf("before the first new transaction, the lag is %+v", lag)
	}
	measure(210, "0-1-9", "0-1-2", "reset")
	if lag := measure(220, "0-1-9", "0-1-2", ""); lag.Transactions != 7 || lag.Time > 10*time.Second {
		t.Errorf("10 s after the new transactions, the lag is %+v", lag)
	}
	stray = gtid.MustParse("0-2-4000")
	measure(300, "0-2-4000", "", "second reset")
	stray = gtid.Set{}
	if lag := measure(310, "", "", "second reset"); lag.Transactions != 0 || !lag.PrimaryPosition.IsZero() {
		t.Errorf("after gtid_slave_pos was corrected, the lag is %+v", lag)
	}
}

func TestLagForReadRouting_GrowsWhilePrimaryIsUnreadable(t *testing.T) {
	for _, server := range []cluster.ServerFact{{LoginError: "access denied"}, {BusyReason: "writing the binary log"}} {
		n := newBusyPrimary(cluster.AckQuorum{}, "").Node
		n.Self = "db2"
		report := func(at cluster.Instant, s cluster.ServerFact) {
			s.State, s.Executed = cluster.ServerUp, seqPosition(7)
			n.Cache.Facts["db1"] = decide.ObservedValue[cluster.Fact]{At: at, Value: cluster.Fact{Server: s}}
			n.measureLags(at)
		}
		report(atSecond(100), cluster.ServerFact{})
		report(atSecond(130), server)
		if lag, known := n.LagForReadRouting("db2", seqPosition(7), atSecond(130)); !known || lag < 30*time.Second {
			t.Errorf("%s%s: the lag is %s (known: %t), want at least 30s", server.LoginError, server.BusyReason, lag, known)
		}
	}
}
