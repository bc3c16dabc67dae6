package errant

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// TestWhatClientsMayHaveBeenTold: a transaction counts as not acknowledged only
// if everything speaks for it.
func TestWhatClientsMayHaveBeenTold(t *testing.T) {
	sure := seen{lossless: true, server: cluster.ServerFact{ID: 1},
		term: Term{Epoch: 5, Waited: true, Ended: gtid.MustParse("0-1-110")}}
	with := func(change func(*seen)) seen {
		d := sure
		change(&d)
		return d
	}

	for name, tt := range map[string]struct {
		of          seen
		transaction string
		want        txreport.Acknowledged
	}{
		"written in its term, whose commits waited": {sure, "0-1-105", txreport.NotAcknowledged},
		"written after its term, by hand":           {sure, "0-1-111", txreport.MaybeAnswered},
		"commits wait for nobody": {with(func(s *seen) { s.lossless = false }),
			"0-1-105", txreport.MaybeAnswered},
		"semi-synchronous replication was off for a while": {with(func(s *seen) { s.term.Waited = false }),
			"0-1-105", txreport.MaybeAnswered},
		"it does not remember a term": {with(func(s *seen) { s.term = Term{} }),
			"0-1-105", txreport.MaybeAnswered},
		"an election since was forced": {with(func(s *seen) { s.record.ForcedEpoch = 6 }),
			"0-1-105", txreport.MaybeAnswered},
		"one before was forced": {with(func(s *seen) { s.record.ForcedEpoch = 4 }),
			"0-1-105", txreport.NotAcknowledged},
		"another server's, and an election was forced before": {
			with(func(s *seen) { s.record.ForcedEpoch = 4; s.term.Ended = gtid.MustParse("0-2-110") }),
			"0-2-105", txreport.MaybeAnswered},
		"another server's, and no election was ever forced": {
			with(func(s *seen) { s.term.Ended = gtid.MustParse("0-2-110") }), "0-2-105", txreport.NotAcknowledged},
		"it is not known yet what the server had when it ended": {with(func(s *seen) { s.term.Ended = gtid.Set{} }),
			"0-1-105", txreport.MaybeAnswered},
	} {
		t.Run(name, func(t *testing.T) {
			one, err := gtid.ParseTransaction(tt.transaction)
			if err != nil {
				t.Fatal(err)
			}
			acks, why := tt.of.acknowledged()
			if got := acks(one); got != tt.want || why == "" {
				t.Errorf("%s (%s), want %s", got, why, tt.want)
			}
		})
	}
}

// TestATermIsRemembered: with what the server had at its end.
func TestATermIsRemembered(t *testing.T) {
	var kept Term
	n := &node.Node{Self: "db1", Mode: cluster.ModeActive, Cache: node.NewClusterCache(), Conditions: node.Conditions{},
		Settings: cluster.Settings{Durability: cluster.Lossless}}
	n.Cache.RecordRev = 1
	see := func(primary cluster.NodeName, epoch cluster.Epoch, server cluster.ServerFact) {
		n.Cache.Record = cluster.Record{Primary: primary, Epoch: epoch}
		n.Server = server
		kept = kept.next(n, func(string) bool { return true })
	}

	at := func(seq string, readOnly bool) cluster.ServerFact {
		return cluster.ServerFact{State: cluster.ServerUp, ReadOnly: readOnly, Executed: gtid.MustParse("0-1-" + seq)}
	}
	want := func(what string, want Term) {
		t.Helper()
		if !kept.Equal(want) {
			t.Errorf("%s: %+v, want %+v", what, kept, want)
		}
	}

	see("db2", 4, at("90", true))
	want("it was never primary", Term{})
	see("db1", 5, at("100", false))
	want("its term began", Term{Epoch: 5, Waited: true})
	see("", 6, at("105", false))
	want("it is over, and the server not known to be read-only", Term{Epoch: 5, Waited: true})
	see("", 6, cluster.ServerFact{State: cluster.ServerStopped, Executed: gtid.MustParse("0-1-105")})
	want("the server is down", Term{Epoch: 5, Waited: true})
	see("db2", 6, at("110", true))
	see("db2", 6, at("111", true))
	want("what it had when it was read-only, and no more", Term{Epoch: 5, Waited: true, Ended: gtid.MustParse("0-1-110")})
	n.Conditions.Set(cluster.SemiSyncOff, "it is off")
	see("db1", 7, at("120", false))
	n.Conditions.Set(cluster.SemiSyncOff, "")
	see("db1", 7, at("120", false))
	see("db1", 8, at("121", false))
	want("commits did not wait in a term that went straight on", Term{Epoch: 8})
	see("db2", 9, at("122", true))
	see("db1", 10, at("123", false))
	want("a new term after another node's", Term{Epoch: 10, Waited: true})
}

func TestASecondAuditOfAnEpochHasItsOwnDirectory(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []string{"7", "7.2", "7.3"} {
		got := freeDir(dir, 7)
		if !strings.HasSuffix(got, "/"+want) {
			t.Fatalf("%s, want %s", got, want)
		}
		if _, err := txreport.Run(t.Context(), txreport.Job{Flavor: txreport.MariaDB}, got); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRowsAreComparedSomeAtATime(t *testing.T) {
	var rows []txreport.Touched
	for i := range 120 {
		rows = append(rows, txreport.Touched{Table: "app.t", Key: fmt.Sprint(i), Was: "x"})
	}
	rows[7].Was = strings.Repeat("x", mostAsked)
	questions := 0
	s := Since{Primary: "db2"}
	err := s.ask(t.Context(), rows, func(_ context.Context, n cluster.NodeName, q asked) (a rowStates, err error) {
		questions++
		if n != "db2" || len(q.Rows) > rowsPerAsk {
			t.Errorf("%s is asked for %d rows", n, len(q.Rows))
		}
		for _, r := range q.Rows {
			state := map[string]txreport.RowState{"0": txreport.Other, "1": txreport.AsAfter, "2": txreport.Both}[r.Key]
			if state == "" {
				state = txreport.AsBefore
			}
			a.States = append(a.States, state)
		}
		return a, nil
	})
	if err != nil || questions != 3 || s.Unchanged != 117 || s.Same != 1 || s.Changed != 1 ||
		s.NotCompared != 1 || len(s.Conflicts) != 1 {
		t.Errorf("%d questions, %+v, %v", questions, s, err)
	}
	if got := s.String(); got != "1 of 120 rows have been changed on db2 since" {
		t.Error(got)
	}
	silent := func(context.Context, cluster.NodeName, asked) (a rowStates, err error) { return a, nil }
	err = s.ask(t.Context(), rows, silent)
	if err == nil {
		t.Error("an answer without states is no answer")
	}
}
