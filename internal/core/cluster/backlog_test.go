package cluster

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

func TestApplyTime_EstimatesFromBacklogAndRate(t *testing.T) {
	const unknown = -1
	const mb = 1 << 20
	update := LongTransaction{State: ApplierRows, Bytes: 100 * mb, Rows: 900_000, TotalRows: 1_000_000, RowRate: 10_000}
	for name, tt := range map[string]struct {
		received, target string
		backlog          Backlog
		want             time.Duration
	}{
		"nothing left":                              {"0-1-100", "0-1-100", Backlog{Bytes: mb}, 0},
		"agent without a backlog":                   {"0-1-600", "0-1-600", Backlog{}, 5 * time.Second},
		"measured bytes":                            {"0-1-102", "0-1-102", Backlog{Bytes: 60 * mb, ByteRate: 2 * mb}, 30 * time.Second},
		"bytes without a rate":                      {"0-1-101", "0-1-101", Backlog{Bytes: 60 * mb}, time.Minute},
		"part of the relay log":                     {"0-1-300", "0-1-200", Backlog{Bytes: 4 * mb, ByteRate: mb}, 2 * time.Second},
		"not received yet":                          {"0-1-200", "0-1-700", Backlog{Bytes: mb, ByteRate: mb, TransactionRate: 250}, 3 * time.Second},
		"within a transaction":                      {"0-1-101", "0-1-101", Backlog{Bytes: 100 * mb, Current: update}, 10 * time.Second},
		"within a transaction, with more to follow": {"0-1-150", "0-1-150", Backlog{Bytes: 104 * mb, ByteRate: 2 * mb, Current: update}, 12 * time.Second},
		"DDL":                       {"0-1-101", "0-1-101", Backlog{Current: LongTransaction{State: ApplierStatement, Seconds: 20, SourceSeconds: 60}}, 40 * time.Second},
		"DDL slower than on source": {"0-1-101", "0-1-101", Backlog{Current: LongTransaction{State: ApplierStatement, Seconds: 70, SourceSeconds: 60}}, unknown},
		"rows without a total":      {"0-1-101", "0-1-101", Backlog{Current: LongTransaction{State: ApplierRows, Rows: 5, RowRate: 1}}, unknown},
		"blocked":                   {"0-1-101", "0-1-101", Backlog{ByteRate: mb, Current: LongTransaction{State: ApplierBlocked, SourceSeconds: 60}}, unknown},
	} {
		s := ServerFact{Executed: gtid.MustParse("0-1-100"), Replica: ReplicaFact{Received: gtid.MustParse(tt.received), Backlog: tt.backlog}}
		got, known := s.EstimateApplyTime(gtid.MustParse(tt.target))
		if !known {
			got = unknown
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
