package errant

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/loss"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestAckClassifier_JudgesEachTransaction(t *testing.T) {
	s := nodeState{settings: cluster.Settings{Durability: cluster.Lossless},
		record: cluster.Record{Epoch: 6, Primary: "db2", Lossless: cluster.LosslessEpochs{From: 5, Through: 6}}}
	classify, why := s.ackClassifier(loss.Errant{Transactions: gtid.MustParse("0-1-111").Subtract(gtid.MustParse("0-1-104")),
		Commits: cluster.CommitWatch{Epoch: 5, End: cluster.WatchComplete, After: gtid.MustParse("0-1-110")}})
	for text, want := range map[string]txreport.AckStatus{"0-1-105": txreport.NotAcknowledged, "0-1-111": txreport.PossiblyAcknowledged} {
		if one, err := gtid.ParseTransaction(text); err != nil || classify(one) != want || !strings.Contains(why, "did not write all") {
			t.Errorf("%s: got %s (%s, error %v), want %s", text, classify(one), why, err, want)
		}
	}
}

// The epoch is recorded together with the server's position at its end.
func TestPrimaryEpoch_TracksFinalPosition(t *testing.T) {
	var kept PrimaryEpoch
	n := &node.Node{Identity: node.Identity{Self: "db1", Mode: cluster.ModeActive},
		Cache: node.NewClusterCache(), Conditions: node.Conditions{},
		Configuration: node.Configuration{Settings: cluster.Settings{Durability: cluster.Lossless}}}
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
	want("its epoch has begun", PrimaryEpoch{Epoch: 5})
	see("", 6, at("105", false))
	want("the epoch has ended, but the server is not read-only yet", PrimaryEpoch{Epoch: 5})
	see("", 6, cluster.ServerFact{State: cluster.ServerStopped, Executed: gtid.MustParse("0-1-105")})
	want("the server is down", PrimaryEpoch{Epoch: 5})
	see("db2", 6, at("110", true))
	see("db2", 6, at("111", true))
	want("the final position is the first read-only one", PrimaryEpoch{Epoch: 5, FinalPosition: gtid.MustParse("0-1-110")})
	if kept.isBefore(gtid.MustParse("0-1-111")) || !kept.isBefore(gtid.MustParse("0-1-111").Subtract(kept.FinalPosition)) {
		t.Error("only the transactions after the final position were written as a replica")
	}
	see("db1", 10, at("123", false))
	want("a new epoch after another node's", PrimaryEpoch{Epoch: 10})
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
	if got := s.String(); got != "1 rows could not be compared, and 1 of the other 119 have been changed on db2 since" {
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

// The operator may stop the server of a held node, and a new audit would then fail.
func TestAuditor_MeasuresRecloneAgainAndKeepsReport(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		dir, errant := t.TempDir(), gtid.MustParse("0-1-5")
		report := filepath.Join(dir, "7")
		summary := txreport.Summary{Errant: errant, Transactions: 1, Unacknowledged: 1, UndoInfo: txreport.UndoInfo{Blocker: "DDL"}}
		if err := errors.Join(os.Mkdir(report, 0o700), atomicfile.WriteJSON(filepath.Join(report, txreport.SummaryFile), summary),
			atomicfile.WriteJSON(filepath.Join(report, comparisonFile), RowComparison{})); err != nil {
			t.Fatal(err)
		}
		var got cluster.ErrantSummary
		var measurements int64
		a := &auditor{latestNodeState: nodeState{errant: errant}, Options: Options{AuditDir: dir, Flavor: flavor.MariaDB,
			OnAudit: func(_ gtid.Set, s cluster.ErrantSummary) { got = s },
			MeasureReclone: func(context.Context) (int64, error) {
				measurements++
				return measurements, os.RemoveAll(filepath.Join(report, txreport.SummaryFile))
			}}}
		ctx, cancel := context.WithTimeout(t.Context(), auditRetryInterval+time.Second)
		defer cancel()
		if a.run(ctx); got.RecloneBytes != 2 || !got.Unacknowledged || got.UndoObstacle != "DDL" {
			t.Errorf("the summary after the second measurement is %+v", got)
		}
	})
}
