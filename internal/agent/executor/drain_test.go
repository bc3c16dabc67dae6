package executor

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

func TestDrain_WaitsOnlyForLongTransactions(t *testing.T) {
	const ms = cluster.Instant(time.Millisecond)
	writes := func(ids ...string) (open []db.Transaction) {
		for _, id := range ids {
			open = append(open, db.Transaction{ID: id, HasWrites: true})
		}
		return open
	}

	type poll struct {
		at   cluster.Instant
		open []db.Transaction
		want int
	}

	for name, polls := range map[string][]poll{
		"nothing is open": {{0, nil, 0}},
		"read-only transactions are ignored": {{0, []db.Transaction{{ID: "1"}}, 0},
			{300 * ms, []db.Transaction{{ID: "1"}}, 0}},
		"waits for a transaction open at the start until it ends": {{0, writes("1"), 1},
			{900 * ms, writes("1"), 1}, {905 * ms, nil, 0}},
		"consecutive short transactions are ignored": {{0, writes("1"), 1}, {5 * ms, writes("2"), 0}},
		"waits for a later transaction once it is long": {{0, writes("1"), 1}, {5 * ms, writes("1", "2"), 1},
			{204 * ms, writes("2"), 0}, {205 * ms, writes("2"), 1}},
		"waits for a transaction that read at the start and writes now": {{0, []db.Transaction{{ID: "1"}}, 0}, {5 * ms, writes("1"), 1}},
		"keeps waiting for the others when one ends":                    {{0, writes("1", "2"), 2}, {5 * ms, writes("2"), 1}},
	} {
		t.Run(name, func(t *testing.T) {
			var seen openTransactionTracker
			for _, l := range polls {
				if got := seen.longRunningTransactions(l.open, l.at); len(got) != l.want {
					t.Errorf("after %s: waits for %v, want %d", time.Duration(l.at), got, l.want)
				}
			}
		})
	}
}
