package apitest

import (
	"context"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// DifferingKey is the first key of the rows that db3 lacks in the fake cluster's comparisons.
const DifferingKey = "ann@example.com"

// fakeVerifier reports that db3 differs from the primary, and that all other nodes are equal.
type fakeVerifier struct{}

func (fakeVerifier) Start(_ context.Context, n cluster.NodeName, _ api.VerificationRequest) api.NodeVerification {
	return api.NodeVerification{Node: n, Primary: "db1", ID: "v1", Trigger: api.TriggerOperator, StartedAt: "2026-03-01T03:09:00Z",
		Running: true, Outcome: cluster.DataNotCompared}
}

func (f fakeVerifier) Cancel(ctx context.Context, n cluster.NodeName) api.NodeVerification {
	return f.Latest(ctx, n, "")
}

func (f fakeVerifier) Latest(ctx context.Context, n cluster.NodeName, _ api.VerificationTrigger) api.NodeVerification {
	v := f.Start(ctx, n, api.VerificationRequest{})
	v.Running, v.EndedAt, v.Outcome, v.EqualTables, v.Rows = false, "2026-03-01T03:10:00Z", cluster.DataEqual, 12, 48210
	if n == "db3" {
		users := api.TableVerification{Schema: "shop", Name: "users\x1b[2J", Outcome: cluster.DataDifferent, KeyColumns: []string{"mail", "id"},
			Differences: []api.DataDifference{{Kind: "missing_rows", From: []string{DifferingKey, "1"}, To: []string{"b\n", "2"}, Rows: 2}}}
		v.Outcome, v.EqualTables, v.Unresolved = cluster.DataDifferent, 10, []api.UnresolvedDifference{{Primary: "db1", At: v.StartedAt, Table: users}}
		v.Tables = []api.TableVerification{users, {Schema: "shop", Name: "visits", Outcome: cluster.DataNotCompared, Reason: "locked", Detail: "the table is locked"}}
	}
	return v
}
