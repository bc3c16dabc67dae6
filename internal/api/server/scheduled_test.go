package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

func timeAfter(after time.Duration) string { return apitest.WallTime().Add(after).Format(time.RFC3339) }

func TestSchedule_SubmitsRequestWhenDue(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	plan := func(after time.Duration) api.RequestState {
		t.Helper()
		state, err := client.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestSwitchover, To: "db2", Why: "patch", At: timeAfter(after)})
		if err != nil || state.Status != api.Scheduled {
			t.Fatalf("schedule a switchover: %+v, %v", state, err)
		}
		return state
	}
	soon, never := plan(time.Hour), plan(2*time.Hour)
	if err := client.CancelScheduledRequest(t.Context(), never.ID); err != nil {
		t.Fatal(err)
	}
	all, err := client.ScheduledRequests(t.Context())
	if err != nil || len(all) != 1 || all[0].ID != soon.ID || all[0].To != "db2" || all[0].At != timeAfter(time.Hour) {
		t.Fatalf("scheduled requests: %+v, %v", all, err)
	}
	if len(c.SubmittedRequests()) != 0 {
		t.Fatalf("submitted before it was due: %+v", c.SubmittedRequests())
	}

	c.AdvanceClock(time.Hour)
	c.Server.SubmitDueRequests(t.Context())
	submitted := c.SubmittedRequests()
	if len(submitted) != 1 || submitted[0].ID != soon.ID || submitted[0].To != "db2" || submitted[0].Why != "patch" || submitted[0].Epoch != apitest.HealthyCluster().Record.Epoch {
		t.Errorf("submitted requests: %+v", submitted)
	}
	c.AdvanceClock(time.Hour)
	c.Server.SubmitDueRequests(t.Context())
	if len(c.SubmittedRequests()) != 1 {
		t.Errorf("a request was submitted twice or after it was cancelled: %+v", c.SubmittedRequests())
	}
}

func TestSchedule_DropsOverdueRequest(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	if _, err := client.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestSwitchover, At: timeAfter(time.Minute)}); err != nil {
		t.Fatal(err)
	}
	c.AdvanceClock(time.Hour)
	c.Server.SubmitDueRequests(t.Context())
	if len(c.SubmittedRequests()) != 0 {
		t.Errorf("submitted one hour late: %+v", c.SubmittedRequests())
	}
	all, err := client.AuditLog(t.Context())
	if err != nil || len(all) != 2 || all[0].Result != string(api.Failed) || !strings.Contains(all[0].Detail, "59m0s ago") {
		t.Errorf("audit log: %+v, %v", all, err)
	}
}

func TestSchedule_RejectsInvalidRequests(t *testing.T) {
	_, client := startServer(t, apitest.HealthyCluster())
	for want, op := range map[string]api.OperationRequest{
		"invalid time":                 {Kind: cluster.RequestSwitchover, At: "tomorrow"},
		"is in the past":               {Kind: cluster.RequestSwitchover, At: timeAfter(-time.Second)},
		"more than a year ahead":       {Kind: cluster.RequestSwitchover, At: timeAfter(400 * 24 * time.Hour)},
		"failover cannot be scheduled": {Kind: cluster.RequestFailover, At: timeAfter(time.Hour)},
	} {
		if _, err := client.SubmitRequest(t.Context(), op); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", op, err, want)
		}
	}
}
