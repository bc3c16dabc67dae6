package errant

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// A transaction counts as unacknowledged only if all the evidence supports that.
func TestAckClassifier_FindsUnacknowledgedTransactions(t *testing.T) {
	sure := nodeState{lossless: true, server: cluster.ServerFact{ID: 1},
		primaryEpoch: PrimaryEpoch{Epoch: 5, CommitsWaited: true, FinalPosition: gtid.MustParse("0-1-110")}}
	with := func(change func(*nodeState)) nodeState {
		d := sure
		change(&d)
		return d
	}

	for name, tt := range map[string]struct {
		of          nodeState
		transaction string
		want        txreport.AckStatus
	}{
		"written in its epoch, while commits waited": {sure, "0-1-105", txreport.NotAcknowledged},
		"written manually after its epoch":           {sure, "0-1-111", txreport.PossiblyAcknowledged},
		"asynchronous mode": {with(func(s *nodeState) { s.lossless = false }),
			"0-1-105", txreport.PossiblyAcknowledged},
		"semi-synchronous replication was off for a while": {with(func(s *nodeState) { s.primaryEpoch.CommitsWaited = false }),
			"0-1-105", txreport.PossiblyAcknowledged},
		"no epoch as primary is recorded": {with(func(s *nodeState) { s.primaryEpoch = PrimaryEpoch{} }),
			"0-1-105", txreport.PossiblyAcknowledged},
		"a later election was forced": {with(func(s *nodeState) { s.record.ForcedEpoch = 6 }),
			"0-1-105", txreport.PossiblyAcknowledged},
		"an earlier election was forced": {with(func(s *nodeState) { s.record.ForcedEpoch = 4 }),
			"0-1-105", txreport.NotAcknowledged},
		"written by another server, and an earlier election was forced": {
			with(func(s *nodeState) { s.record.ForcedEpoch = 4; s.primaryEpoch.FinalPosition = gtid.MustParse("0-2-110") }),
			"0-2-105", txreport.PossiblyAcknowledged},
		"written by another server, and no election was ever forced": {
			with(func(s *nodeState) { s.primaryEpoch.FinalPosition = gtid.MustParse("0-2-110") }), "0-2-105", txreport.NotAcknowledged},
		"the final position is not known yet": {with(func(s *nodeState) { s.primaryEpoch.FinalPosition = gtid.Set{} }),
			"0-1-105", txreport.PossiblyAcknowledged},
	} {
		t.Run(name, func(t *testing.T) {
			one, err := gtid.ParseTransaction(tt.transaction)
			if err != nil {
				t.Fatal(err)
			}
			acks, why := tt.of.ackClassifier()
			if got := acks(one); got != tt.want || why == "" {
				t.Errorf("%s (%s), want %s", got, why, tt.want)
			}
		})
	}
}

// The epoch is recorded together with the server's position at its end.
func TestPrimaryEpoch_TracksSemiSyncAndFinalPosition(t *testing.T) {
	var kept PrimaryEpoch
	n := &node.Node{Self: "db1", Mode: cluster.ModeActive, Cache: node.NewClusterCache(), Conditions: node.Conditions{},
		Settings: cluster.Settings{Durability: cluster.Lossless}}
	n.Cache.RecordRev = 1
	see := func(primary cluster.NodeName, epoch cluster.Epoch, server cluster.ServerFact) {
		n.Cache.Record = cluster.Record{Primary: primary, Epoch: epoch}
		n.Server = server
		kept = kept.withNodeState(n, func(string) bool { return true })
	}

	at := func(seq string, readOnly bool) cluster.ServerFact {
		return cluster.ServerFact{State: cluster.ServerUp, ReadOnly: readOnly, Executed: gtid.MustParse("0-1-" + seq)}
	}
	want := func(what string, want PrimaryEpoch) {
		t.Helper()
		if !kept.Equal(want) {
			t.Errorf("%s: %+v, want %+v", what, kept, want)
		}
	}

	see("db2", 4, at("90", true))
	want("the node was never the primary", PrimaryEpoch{})
	see("db1", 5, at("100", false))
	want("its epoch has begun", PrimaryEpoch{Epoch: 5, CommitsWaited: true})
	see("", 6, at("105", false))
	want("the epoch has ended, but the server is not read-only yet", PrimaryEpoch{Epoch: 5, CommitsWaited: true})
	see("", 6, cluster.ServerFact{State: cluster.ServerStopped, Executed: gtid.MustParse("0-1-105")})
	want("the server is down", PrimaryEpoch{Epoch: 5, CommitsWaited: true})
	see("db2", 6, at("110", true))
	see("db2", 6, at("111", true))
	want("the final position is the first read-only one", PrimaryEpoch{Epoch: 5, CommitsWaited: true, FinalPosition: gtid.MustParse("0-1-110")})
	n.Conditions.Set(cluster.SemiSyncOff, "it is off")
	see("db1", 7, at("120", false))
	n.Conditions.Set(cluster.SemiSyncOff, "")
	see("db1", 7, at("120", false))
	see("db1", 8, at("121", false))
	want("commits did not wait in the directly preceding epoch", PrimaryEpoch{Epoch: 8})
	see("db2", 9, at("122", true))
	see("db1", 10, at("123", false))
	want("a new epoch after another node's", PrimaryEpoch{Epoch: 10, CommitsWaited: true})
}

func TestNextAuditDir_NumbersRepeatedAudits(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []string{"7", "7.2", "7.3"} {
		got := nextAuditDir(dir, 7)
		if !strings.HasSuffix(got, "/"+want) {
			t.Fatalf("%s, want %s", got, want)
		}
		if _, err := txreport.WriteReport(t.Context(), txreport.ReportJob{Flavor: flavor.MariaDB}, got); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRowComparison_RequestsRowsInBatches(t *testing.T) {
	var rows []txreport.ChangedRow
	for i := range 120 {
		rows = append(rows, txreport.ChangedRow{Table: "app.t", Key: fmt.Sprint(i), BeforeCondition: "x"})
	}
	rows[7].BeforeCondition = strings.Repeat("x", maxRowRequestBytes)
	requests := 0
	s := RowComparison{Primary: "db2"}
	err := s.compareInBatches(t.Context(), rows, func(_ context.Context, n cluster.NodeName, q rowStatesRequest) (a rowStatesResponse, err error) {
		requests++
		if n != "db2" || len(q.Rows) > rowsPerRequest {
			t.Errorf("%s got a request for %d rows", n, len(q.Rows))
		}
		for _, r := range q.Rows {
			state := map[string]txreport.RowState{"0": txreport.RowModified, "1": txreport.RowMatchesAfter, "2": txreport.RowMatchesBoth}[r.Key]
			if state == "" {
				state = txreport.RowMatchesBefore
			}
			a.States = append(a.States, state)
		}
		return a, nil
	})
	if err != nil || requests != 3 || s.Unchanged != 117 || s.Same != 1 || s.Changed != 1 ||
		s.NotCompared != 1 || len(s.Conflicts) != 1 {
		t.Errorf("%d requests, %+v, %v", requests, s, err)
	}
	if got := s.String(); got != "1 of 120 rows have been changed on db2 since" {
		t.Error(got)
	}
	emptyResponse := func(context.Context, cluster.NodeName, rowStatesRequest) (a rowStatesResponse, err error) {
		return a, nil
	}
	err = s.compareInBatches(t.Context(), rows, emptyResponse)
	if err == nil {
		t.Error("a response without row states was accepted")
	}
}
