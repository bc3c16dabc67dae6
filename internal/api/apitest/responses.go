package apitest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// unreachableMember is the store member whose node no longer responds.
const unreachableMember = "w1"

// StoreMembers returns three members, one of which is unreachable.
func (c *Cluster) StoreMembers(context.Context) ([]api.StoreMember, error) {
	return []api.StoreMember{
		{Node: "db1", ID: "a1", State: api.MemberVoter, Leader: true},
		{Node: "db2", ID: "b2", State: api.MemberVoter},
		{Node: unreachableMember, ID: "c3", State: api.MemberVoter, Error: "connection refused"},
	}, nil
}

// InviteStoreMember succeeds only for the unreachable member.
func (c *Cluster) InviteStoreMember(_ context.Context, n cluster.NodeName) (api.StoreMember, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.behaviour == StoreUnavailable:
		return api.StoreMember{}, &api.Error{Status: http.StatusServiceUnavailable,
			Message: "the store has no quorum"}
	case n == "db1" || n == "db2":
		return api.StoreMember{}, &api.Error{Status: http.StatusConflict,
			Message: fmt.Sprintf("replace the store's member %s: the node's store member is still running: stop it first", n)}
	case n != unreachableMember:
		return api.StoreMember{}, &api.Error{Status: http.StatusBadRequest, Message: "the configuration has no such node",
			Hint: "use one of db1, db2, w1"}
	}
	return api.StoreMember{Node: n, ID: "d4", State: api.MemberInvited, Directory: "/var/lib/baton/shop/store"}, nil
}

// AdmitStoreMember promotes the new store member to a voter. With any behaviour other than
// AcceptRequests, it simulates a node that never starts.
func (c *Cluster) AdmitStoreMember(ctx context.Context, n cluster.NodeName, id string) (api.StoreMember, error) {
	c.mu.Lock()
	succeeds := c.behaviour == AcceptRequests
	c.mu.Unlock()
	if succeeds {
		return api.StoreMember{Node: n, ID: id, State: api.MemberVoter}, nil
	}
	<-ctx.Done()
	return api.StoreMember{Node: n, ID: id, State: api.MemberInvited}, nil
}

// LostTransactionReports returns one fixed report of lost transactions.
func (c *Cluster) LostTransactionReports(context.Context) ([]api.LostReport, error) {
	return []api.LostReport{{
		Name: "6", Directory: "/var/lib/baton/lost/shop/6", At: "2026-03-01T12:00:00Z", Node: "db3",
		Primary: "db1", Epoch: 6, GTIDs: "0-3-17",
		Headline: "1 transaction, 2 rows in 1 table", Transactions: 1, Rows: 2,
		Tables: []api.TableChanges{{Table: "shop.orders", Inserted: 1, Updated: 1}},
		Comparison: &api.RowComparison{At: "2026-03-01T12:00:01Z", Primary: "db1", Unchanged: 1, Changed: 1,
			Text: "1 of 2 rows have been changed on db1 since"},
		Acknowledged: "possibly", AckWhy: "durability.mode is async: commits return without waiting for a replica",
	}}, nil
}

// CheckLostTransactionReport returns a fixed result in which both rows of the lost transaction have changed on
// the primary.
func (c *Cluster) CheckLostTransactionReport(ctx context.Context, name string) (api.LostReport, error) {
	if name != "6" {
		return api.LostReport{}, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("this node has no audit %s", name),
			Hint: "`baton lost` lists this node's audits"}
	}
	all, err := c.LostTransactionReports(ctx)
	if err != nil {
		return api.LostReport{}, err
	}
	one := all[0]
	one.Comparison = &api.RowComparison{At: "2026-03-01T13:00:00Z", Primary: "db1", Changed: 2,
		Text: "2 of 2 rows have been changed on db1 since"}
	return one, nil
}

// OpenLostTransactionReport returns a fixed one-line report of lost transactions.
func (c *Cluster) OpenLostTransactionReport(_ context.Context, name string, transactions bool) (io.ReadCloser, error) {
	switch {
	case name != "6":
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("this node has no audit %s", name),
			Hint: "`baton lost` lists this node's audits"}
	case transactions:
		return io.NopCloser(strings.NewReader("{\"transactions\":[]}\n")), nil
	}
	return io.NopCloser(strings.NewReader("Transactions that db3 has and the primary db1 lacks\n")), nil
}

// ConnectionTable returns two connections. If the cluster has no primary, the table is stale and
// incomplete.
func (c *Cluster) ConnectionTable(context.Context) (api.ConnectionTable, error) {
	snap := c.Snapshot()
	l := api.ConnectionTable{Node: "db1", Age: timeline.Millis(400 * time.Millisecond), Limit: 50_000,
		Connections: []api.Connection{
			{Client: "10.77.0.21:40000", Address: "10.77.0.50:3306", Age: timeline.Millis(90 * time.Minute)},
			{Client: "[fd77::21]:40001", Address: "[fd77::50]:3306", Age: timeline.Millis(3 * time.Second)},
		}}
	if snap.Record.Primary == "" {
		l.Age, l.Untracked, l.StaleReason = timeline.Millis(2*time.Minute), 7, "no primary is serving clients"
	}
	return l, nil
}
