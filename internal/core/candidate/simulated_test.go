package candidate

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// received is a node that received up to there and has not applied it.
func received(position string) with {
	return func(r *Replica) {
		held, err := r.Promise.Executed.Through(position)
		if err != nil {
			panic(err)
		}
		r.Promise.Received, r.Server.Replica.Received = held, held
	}
}

// TestWhoReceivedOverSeveralTermsIsNotOfAnOldOne: server 2 wrote up to 189,
// server 1 up to 199, server 2 up to 298, and server 1 again in this term. db3
// acknowledged all of it, and has applied 199. That it has no 0-2-195, which never
// was, does not make it one of an earlier term; it alone has the newest.
func TestWhoReceivedOverSeveralTermsIsNotOfAnOldOne(t *testing.T) {
	db3 := node("db3", "0-1-199,0-2-189", marked(term-1), received("0-1-354"))
	db2 := node("db2", "0-1-345,0-2-298")
	c, ok := Choose(among(db2, db3).acked(1, "db2", "db3"))
	if !ok || !c.Required.Contains(gtid.MustParse("0-1-354")) || c.Winner != "db3" {
		t.Errorf("%s is chosen and needs %s (%s); 0-1-346..354 were acknowledged by db3 alone",
			c.Winner, c.Required, c.Summary())
	}
}

// TestWhoAppliedAnotherHistoryIsOfAnOldTerm: db3 applied what the primary before
// wrote last and nobody acknowledged. What it received of that makes up for nothing.
func TestWhoAppliedAnotherHistoryIsOfAnOldTerm(t *testing.T) {
	db3 := node("db3", "0-1-195", marked(term-1), received("0-1-199"))
	db3.Server.Replica.Source = "db4" // that primary
	db2 := node("db2", "0-1-189,0-2-194")
	c, ok := Choose(among(db2, db3).acked(1, "db2", "db3"))
	if !ok || c.Winner != "db2" || !gtid.MustParse("0-1-189,0-2-194").Contains(c.Required) {
		t.Errorf("%s is chosen and needs %s: %s", c.Winner, c.Required, c.Summary())
	}
}

// TestATailWithinWhatAnotherCoversIsNotAskedOfAnybody: db1 was primary and died
// with 0-1-432..438, which nobody acknowledged; server 2 went on from 431. db3 has
// received all of the newest term over that range. It only covers those numbers.
func TestATailWithinWhatAnotherCoversIsNotAskedOfAnybody(t *testing.T) {
	db1 := node("db1", "0-1-438,0-2-431", marked(term-1), restarted("0-1-438,0-2-431"),
		func(r *Replica) { r.Promise.Start = "second" })
	db2 := node("db2", "0-1-49,0-2-453")
	db3 := node("db3", "0-1-49,0-2-373", received("0-2-450"),
		func(r *Replica) { r.Server.Executed = gtid.MustParse("0-1-49,0-2-450") })
	c, ok := Choose(among(db1, db2, db3).acked(1, "db1", "db3"))
	if !ok || c.Winner != "db2" {
		t.Errorf("%q is chosen and needs %s (%s)", c.Winner, c.Required, c.Summary())
	}
}

// TestATailIsNotTheNewestData: db2 was the last primary and is dead; db3 alone
// acknowledged in its term, and has not applied the marker. db1 was primary before,
// and came back with 0-1-163..165, which nobody acknowledged.
func TestATailIsNotTheNewestData(t *testing.T) {
	db1 := node("db1", "0-1-165,0-3-126", marked(term-1))
	db3 := node("db3", "0-1-133,0-3-126", marked(term-3), received("0-2-164"))
	e := among(db1, db3)
	e.Quorums = []cluster.AckQuorum{{Epoch: term, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1}}
	c, ok := Choose(e)
	if !ok || c.Winner != "db3" || !c.Required.Contains(gtid.MustParse("0-2-164")) {
		t.Errorf("%q is chosen and needs %s (%s); 0-2-163 and 164 were acknowledged by db3 alone",
			c.Winner, c.Required, c.Summary())
	}
}

// TestWhatALaggardAcknowledgedCountsBesideAStray: db3 was the primary and is dead. db2 alone acknowledged
// its last writes and has not applied its marker. Somebody wrote on one of the replicas, so that db2 does
// not hold all that db1 has applied.
func TestWhatALaggardAcknowledgedCountsBesideAStray(t *testing.T) {
	const (
		of1 = "11111111-1111-1111-1111-111111111111"
		of3 = "33333333-3333-3333-3333-333333333333"
	)
	for name, c := range map[string]struct{ db1, db2, received, last string }{
		"MariaDB, on the laggard": {"0-1-152,0-3-153", "0-1-142,0-2-143", "0-3-170", "0-3-170"},
		"MariaDB, on the other":   {"0-1-154,0-3-153", "0-3-152", "0-3-170", "0-3-170"},
		"MySQL, on the other":     {of1 + ":1," + of3 + ":1-153", of3 + ":1-142", of3 + ":143-170", of3 + ":170"},
	} {
		for _, source := range []cluster.NodeName{"db3", ""} {
			db2 := node("db2", c.db2, marked(term-2), received(c.received))
			db2.Server.Replica.Source = source
			e := among(node("db1", c.db1), db2)
			e.Quorums = []cluster.AckQuorum{{Epoch: term, Primary: "db3", Members: []cluster.NodeName{"db1", "db2"}, K: 1}}

			last, err := gtid.ParseTransaction(c.last)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := Choose(e); !got.Required.Named().Contains(last) {
				t.Errorf("%s, source %q: %q is chosen and needs %s (%s)", name, source, got.Winner, got.Required, got.Summary())
			}
		}
	}
}

// TestNobodyIsChosenToFetchWhatItHasGonePast: somebody wrote 0-3-113 on db3, which had been a primary,
// before it applied the marker of db4. db4 would wait for that until it is given up.
func TestNobodyIsChosenToFetchWhatItHasGonePast(t *testing.T) {
	e := among(node("db3", "0-3-113,0-4-118"), node("db4", "0-3-112,0-4-118", prefer(9)))
	if c, _ := Choose(e); c.Winner != "db3" {
		t.Errorf("%q is chosen, to fetch from %q (%s)", c.Winner, c.Source, c.Summary())
	}
}
