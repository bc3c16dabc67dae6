package candidate

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestChoose_RanksByApplyTime(t *testing.T) {
	const mb = 1 << 20
	replica := func(name cluster.NodeName, executed string, b cluster.Backlog, more ...with) Replica {
		r := node(name, "0-1-9000", append(more, applied(executed))...)
		r.Server.Replica.Received, r.Server.Replica.Backlog = gtid.MustParse("0-1-9000"), b
		return r
	}
	rows := func(done, total uint64, rate float64) cluster.Backlog {
		return cluster.Backlog{Bytes: 1000, Current: cluster.LongTransaction{State: cluster.ApplierRows, Bytes: 1000, Rows: done, TotalRows: total, RowRate: rate}}
	}
	in := func(state cluster.ApplierState, seconds, onSource float64) cluster.Backlog {
		return cluster.Backlog{Bytes: 200, Current: cluster.LongTransaction{State: state, Seconds: seconds, SourceSeconds: onSource}}
	}
	fast := cluster.Backlog{Bytes: 4 * mb, ByteRate: 2 * mb}

	// db3 wins every case, against the order of names.
	for name, tt := range map[string]struct{ db2, db3 Replica }{
		"most of a transaction is done":  {replica("db2", "0-1-8999", rows(100, 9000, 100)), replica("db3", "0-1-8999", rows(8000, 9000, 100))},
		"the other has to start again":   {replica("db2", "0-1-8999", cluster.Backlog{Bytes: 1000}), replica("db3", "0-1-8999", rows(7000, 9000, 100))},
		"less is done, but faster":       {replica("db2", "0-1-8999", rows(5000, 9000, 10)), replica("db3", "0-1-8999", rows(1000, 9000, 1000))},
		"no total, more rows are done":   {replica("db2", "0-1-8999", rows(100, 0, 100)), replica("db3", "0-1-8999", rows(8000, 0, 100))},
		"committing":                     {replica("db2", "0-1-8999", rows(100, 9000, 100)), replica("db3", "0-1-8999", rows(9000, 9000, 0))},
		"many small against few large":   {replica("db2", "0-1-8998", cluster.Backlog{Bytes: 900 * mb, ByteRate: 9 * mb}), replica("db3", "0-1-1000", fast)},
		"many small against a slow one":  {replica("db2", "0-1-8999", rows(100, 9000, 100)), replica("db3", "0-1-1000", fast)},
		"the other has DDL still ahead":  {replica("db2", "0-1-1000", fast), replica("db3", "0-1-8999", in(cluster.ApplierStatement, 10, 60))},
		"longer in DDL of unknown size":  {replica("db2", "0-1-8999", in(cluster.ApplierStatement, 2, 0)), replica("db3", "0-1-8999", in(cluster.ApplierStatement, 50, 0))},
		"the other is blocked":           {replica("db2", "0-1-8999", in(cluster.ApplierBlocked, 9, 0)), replica("db3", "0-1-1000", fast)},
		"blocked, but minutes ahead":     {replica("db2", "0-1-1000", cluster.Backlog{Bytes: 900 * mb, ByteRate: mb}), replica("db3", "0-1-8999", in(cluster.ApplierBlocked, 9, 0))},
		"within a second, fewer to do":   {replica("db2", "0-1-8990", cluster.Backlog{Bytes: 100, ByteRate: mb}), replica("db3", "0-1-8995", cluster.Backlog{Bytes: mb / 2, ByteRate: mb})},
		"an old agent, by transactions":  {replica("db2", "0-1-8000", cluster.Backlog{}), replica("db3", "0-1-1000", fast)},
		"preference comes before a time": {replica("db2", "0-1-9000", cluster.Backlog{}), replica("db3", "0-1-1000", fast, prefer(1))},
	} {
		for _, e := range []Election{among(tt.db2, tt.db3), among(tt.db2, tt.db3).planned()} {
			if c, _ := Choose(e); c.Winner != "db3" {
				t.Errorf("%s (planned: %t): %s wins; %s", name, e.Planned, c.Winner, c.Summary())
			}
		}
	}
}
