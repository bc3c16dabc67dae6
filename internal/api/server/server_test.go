package server_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startServer serves a fake cluster and returns it with a client.
func startServer(t *testing.T, s api.Snapshot) (*apitest.Cluster, *api.Client) {
	t.Helper()
	c := apitest.Start(t, filepath.Join(testsuite.ShortTempDir(t), "shop.sock"), s)
	client := api.NewClient(c.Socket)
	t.Cleanup(client.Close)
	return c, client
}

func TestStatus_RoundTripsThroughClient(t *testing.T) {
	for name, s := range map[string]api.Snapshot{"healthy": apitest.HealthyCluster(), "broken": apitest.BrokenCluster()} {
		t.Run(name, func(t *testing.T) {
			_, client := startServer(t, s)
			got, err := client.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(api.NewStatus(s), got, cmpopts.EquateEmpty(),
				cmpopts.IgnoreUnexported(cluster.Record{}), cmpopts.IgnoreTypes(&cluster.Message{})); diff != "" {
				t.Errorf("the status changed in transit (-sent +got):\n%s", diff)
			}
		})
	}
}

func TestRequestState_ReachesExpectedFinalState(t *testing.T) {
	for name, tt := range map[string]struct {
		behaviour apitest.RequestBehaviour
		op        api.OperationRequest
		want      api.RequestState
	}{
		"a switchover is done": {apitest.AcceptRequests, api.OperationRequest{Kind: cluster.RequestSwitchover, To: "db3"},
			api.RequestState{Kind: cluster.RequestSwitchover, Status: api.Done, Epoch: 9,
				Phase: cluster.PhaseSteady, Primary: "db3"}},
		"a switchover is rolled back": {apitest.RollBackRequests, api.OperationRequest{Kind: cluster.RequestSwitchover},
			api.RequestState{Kind: cluster.RequestSwitchover, Status: api.Failed, Epoch: 9,
				Phase: cluster.PhaseSteady, Primary: "db1",
				Reason: cluster.HandoffTimedOut, Detail: "rolled back, db1 is primary: the switchover did not finish within 5s: 2 transactions are open"}},
		"a switchover is refused": {apitest.RefuseRequests, api.OperationRequest{Kind: cluster.RequestSwitchover},
			api.RequestState{Kind: cluster.RequestSwitchover, Status: api.Refused, Reason: cluster.RequestRefused,
				Detail: "a failover or switchover is already in progress (electing at epoch 8): wait for it to end"}},
		"a pause is done": {apitest.AcceptRequests, api.OperationRequest{Kind: cluster.RequestPause, Why: "upgrade"},
			api.RequestState{Kind: cluster.RequestPause, Status: api.Done, Epoch: 7,
				Phase: cluster.PhaseSteady, Primary: "db1"}},
		"a resume without a pause is done": {apitest.AcceptRequests, api.OperationRequest{Kind: cluster.RequestResume},
			api.RequestState{Kind: cluster.RequestResume, Status: api.Done, Epoch: 7,
				Phase: cluster.PhaseSteady, Primary: "db1"}},
	} {
		t.Run(name, func(t *testing.T) {
			c, client := startServer(t, apitest.HealthyCluster())
			c.SetBehaviour(tt.behaviour)
			first, err := client.SubmitRequest(t.Context(), tt.op)
			if err != nil {
				t.Fatal(err)
			}
			got, err := client.WaitForRequest(t.Context(), first.ID)
			if err != nil {
				t.Fatal(err)
			}
			tt.want.ID = first.ID
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			submitted := c.SubmittedRequests()
			if len(submitted) != 1 || submitted[0].Epoch != 7 || !strings.HasSuffix(submitted[0].By, "@db1") {
				t.Errorf("the store got %+v", submitted)
			}
			if read := c.DeletedRequests(); (tt.behaviour == apitest.RefuseRequests) != (len(read) > 0) {
				t.Errorf("deleted from the store after reading: %v", read)
			}
		})
	}
}

func TestRequestState_StaysPendingUntilProcessed(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	c.SetBehaviour(apitest.IgnoreRequests)
	first, err := client.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestSwitchover})
	if err != nil {
		t.Fatal(err)
	}
	got, err := client.RequestState(t.Context(), first.ID, 10*time.Millisecond)
	if err != nil || got.Status != api.Pending {
		t.Errorf("got %+v, %v", got, err)
	}
	s := c.Snapshot()
	s.Rev++ // an unrelated record change, such as an ack set update
	c.SetSnapshot(s)
	if got, err := client.RequestState(t.Context(), first.ID, 0); err != nil || got.Status != api.Pending {
		t.Errorf("after another change: got %+v, %v", got, err)
	}
	s.Rev, s.Requests = s.Rev+1, nil // the request is gone, and the record has another cause
	c.SetSnapshot(s)
	if got, err := client.WaitForRequest(t.Context(), first.ID); err != nil || got.Status != api.Failed {
		t.Errorf("superseded request: got %+v, %v", got, err)
	}
}

func TestRequestState_SurvivesAgentRestart(t *testing.T) {
	s := apitest.HealthyCluster()
	s.Record.Request = "switchover-of-before"
	_, client := startServer(t, s)
	got, err := client.RequestState(t.Context(), "switchover-of-before", 0)
	if err != nil || got.Status != api.Done || got.Primary != "db1" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestSubmitRequest_RejectsInvalidInput(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	for name, tt := range map[string]struct {
		op   api.OperationRequest
		want string
	}{
		"no kind":                 {api.OperationRequest{}, "unknown request kind \"\""},
		"an unknown kind":         {api.OperationRequest{Kind: "explode"}, "unknown request kind \"explode\""},
		"an unknown node":         {api.OperationRequest{Kind: cluster.RequestSwitchover, To: "db9"}, "use one of db1, db2, db3"},
		"a witness":               {api.OperationRequest{Kind: cluster.RequestSwitchover, To: "w1"}, "not a data node"},
		"a forced pause":          {api.OperationRequest{Kind: cluster.RequestPause, Force: true}, "cannot be forced"},
		"a pause with a target":   {api.OperationRequest{Kind: cluster.RequestPause, To: "db1"}, "does not accept \"to\""},
		"a rejoin without a node": {api.OperationRequest{Kind: cluster.RequestRejoin}, "name one of"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := client.SubmitRequest(t.Context(), tt.op)
			var apiErr *api.Error
			if !errors.As(err, &apiErr) || apiErr.Status != http.StatusBadRequest || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want 400 with %q", err, tt.want)
			}
		})
	}

	if submitted := c.SubmittedRequests(); len(submitted) != 0 {
		t.Errorf("the store got %+v", submitted)
	}
}

// rawRequest sends an HTTP request on the socket without using api.Client.
func rawRequest(t *testing.T, socket, method, path, body string) (int, string) {
	t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://baton"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: tr}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var b strings.Builder
	if err := resp.Write(&b); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, b.String()
}

func TestServer_RejectsMalformedHTTPRequests(t *testing.T) {
	c, _ := startServer(t, apitest.HealthyCluster())
	for name, tt := range map[string]struct {
		method, path, body string
		status             int
		says               string
	}{
		"a body that is not JSON": {"POST", "/v1/requests", "{", 400, "read the request's body"},
		"an unknown field":        {"POST", "/v1/requests", `{"kind":"pause","wat":1}`, 400, "wat"},
		"the capabilities":        {"POST", "/v1/requests", `{"kind":"pause","wat":1}`, 400, `"slow_writers"`},
		"an owner of a failover":  {"POST", "/v1/requests", `{"kind":"failover","owner":{"command":"x"}}`, 400, "only an immediate pause"},
		"a negative pid":          {"POST", "/v1/requests", `{"kind":"pause","owner":{"command":"x","pid":-1}}`, 400, "negative pid"},
		"two requests at once": {"POST", "/v1/requests", `{"kind":"pause"}{"kind":"pause"}`,
			400, "one request at a time"},
		"an oversized body": {"POST", "/v1/requests", `{"why":"` + strings.Repeat("x", 1<<20),
			413, "larger than 65536 bytes"},
		"an unknown path":             {"GET", "/v2/status", "", 404, "there is no GET /v2/status"},
		"an invalid epoch":            {"GET", "/v1/history/seven", "", 400, "not an epoch"},
		"an epoch without a switch":   {"GET", "/v1/history/4", "", 404, "no switch is recorded"},
		"an unknown request ID":       {"GET", "/v1/requests/x", "", 404, "is unknown to this node"},
		"an invalid wait duration":    {"GET", "/v1/requests/x?wait=long", "", 400, "not a duration"},
		"an invalid event ID":         {"GET", "/v1/events?after=x", "", 400, "not an event ID"},
		"an empty history is a list":  {"GET", "/v1/history", "", 200, "[]"},
		"raw facts":                   {"GET", "/v1/facts", "", 200, `"record_rev": 101`},
		"DELETE on a read-only route": {"DELETE", "/v1/status", "", 405, "Allow: GET, HEAD\r"},
	} {
		t.Run(name, func(t *testing.T) {
			status, text := rawRequest(t, c.Socket, tt.method, tt.path, tt.body)
			if status != tt.status || !strings.Contains(text, tt.says) {
				t.Errorf("got %d, want %d with %q:\n%s", status, tt.status, tt.says, text)
			}
		})
	}
}

func TestStatus_UnavailableBeforeFirstSnapshot(t *testing.T) {
	socket := filepath.Join(testsuite.ShortTempDir(t), "s")
	apitest.Start(t, socket)
	client := api.NewClient(socket)
	defer client.Close()
	_, err := client.Status(t.Context())
	var apiErr *api.Error
	if !errors.As(err, &apiErr) || apiErr.Status != http.StatusServiceUnavailable {
		t.Errorf("got %v, want 503", err)
	}
}

func TestSubmitRequest_FailsWhenStoreIsUnavailable(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	c.SetBehaviour(apitest.StoreUnavailable)
	_, err := client.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestPause})
	var apiErr *api.Error
	if !errors.As(err, &apiErr) || apiErr.Status != http.StatusServiceUnavailable ||
		!strings.Contains(err.Error(), "no quorum") {
		t.Errorf("got %v, want 503 with the cause", err)
	}
}

func TestHistory_MergesTimelinesOfAllNodes(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	now := cluster.Instant(1000)
	r := timeline.NewRecorder(timeline.Options{Node: "db1", Clock: "x",
		Now: func() cluster.Instant { now += 1_000_000; return now }})
	r.RecordClusterRecordWrite(cluster.Record{Epoch: 8, Phase: cluster.PhaseFencing, Previous: "db1", Reason: cluster.LeaseExpired}, 200,
		"", "")
	r.RecordClusterRecordWrite(cluster.Record{Epoch: 8, Phase: cluster.PhaseSteady, Primary: "db2", Previous: "db1",
		Reason: cluster.LeaseExpired}, 201, "", "")
	c.SetHistory(r.UnsavedTimelines())
	all, err := client.History(t.Context())
	if err != nil || len(all) != 1 || all[0].To != "db2" {
		t.Fatalf("got %+v, %v", all, err)
	}
	one, err := client.PrimaryChangeTimeline(t.Context(), 8)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(all[0], one); diff != "" {
		t.Errorf("the single switch differs from the list entry:\n%s", diff)
	}
}

func TestEvents_StreamsOnlyNewEvents(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	s := c.Snapshot()
	s.Rev++
	c.SetSnapshot(s) // this change precedes the stream and must not appear
	stream, err := client.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	s.Rev++
	s.Record.Epoch, s.Record.Phase, s.Record.Primary = 8, cluster.PhaseFencing, ""
	s.Verdict = api.Verdict{Reason: cluster.AwaitingFence}
	c.SetSnapshot(s)
	c.SetSnapshot(apitest.BrokenCluster())
	var got []string
	for len(got) < 8 {
		e, err := stream.Next()
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case e.Record != nil:
			got = append(got, "record "+string(e.Record.Phase))
		case e.Verdict != nil:
			got = append(got, "verdict "+string(e.Verdict.Reason))
		case e.Condition != nil:
			got = append(got, string(e.Kind)+" "+string(e.Node)+" "+string(e.Condition.Reason))
		case e.Request != nil:
			got = append(got, "request "+string(e.Request.Status))
		}

		if e.Seq == 0 || e.At == "" {
			t.Errorf("event without sequence number or time: %+v", e)
		}
		if len(got) == 7 {
			healed := apitest.HealthyCluster()
			healed.Rev = apitest.BrokenCluster().Rev // same revision, so no record event
			healed.Verdict = apitest.BrokenCluster().Verdict
			healed.Facts["db2"] = apitest.HealthyCluster().Facts["db2"]
			c.SetSnapshot(healed)
		}
	}

	want := []string{
		"record fencing", "verdict awaiting-fence",
		"record electing", "verdict awaiting-promises",
		"condition db2 replication-broken", "condition db2 not-realtime",
		"request refused",
		"condition-ended db2 replication-broken",
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestEvents_ReplayFromSequenceNumber(t *testing.T) {
	var l server.LiveState
	s := apitest.HealthyCluster()
	l.Publish(s)
	for range 700 {
		s.Rev++
		l.Publish(s)
	}
	all, _ := l.EventsSince(0)
	if len(all) == 0 || len(all) > 512 || all[len(all)-1].Seq != 700 {
		t.Fatalf("%d events are kept, the last is %d", len(all), all[len(all)-1].Seq)
	}
	if some, _ := l.EventsSince(698); len(some) != 2 || some[0].Seq != 699 {
		t.Errorf("after 698: %+v", some)
	}
	if again, _ := l.EventsSince(9999); len(again) != len(all) {
		t.Errorf("a reader from before a restart gets %d events, not all", len(again))
	}
	_, more := l.EventsSince(700)
	select {
	case <-more:
		t.Fatal("the channel was closed before a new event")
	default:
	}

	s.Rev++
	l.Publish(s)
	<-more
}

func TestListenUnixSocket_SocketIsPrivateAndExclusive(t *testing.T) {
	path := filepath.Join(testsuite.ShortTempDir(t), "s")
	l, err := server.ListenUnixSocket(path)
	if err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(path)
	if err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	if _, err := server.ListenUnixSocket(path); !errors.Is(err, server.ErrSocketInUse) {
		t.Errorf("a second agent took over the socket of the first: %v", err)
	}
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(path), ".new*"))
	if len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket is still there after Close: %v", err)
	}
}

func TestListenUnixSocket_ReplacesStaleSocket(t *testing.T) {
	path := filepath.Join(testsuite.ShortTempDir(t), "s")
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	dead.SetUnlinkOnClose(false)
	if err := dead.Close(); err != nil {
		t.Fatal(err)
	}
	l, err := server.ListenUnixSocket(path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
}

func TestListenUnixSocket_DoesNotReplaceRegularFile(t *testing.T) {
	path := filepath.Join(testsuite.ShortTempDir(t), "s")
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if l, err := server.ListenUnixSocket(path); err == nil {
		l.Close()
		t.Fatal("a file was replaced by a socket")
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "precious" {
		t.Errorf("the file is now %q, %v", b, err)
	}
}

func TestClient_ReportsUnreachableAgent(t *testing.T) {
	client := api.NewClient(filepath.Join(testsuite.ShortTempDir(t), "s"))
	defer client.Close()
	if _, err := client.Status(t.Context()); !errors.Is(err, api.ErrUnreachable) {
		t.Errorf("got %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := client.Status(ctx); !errors.Is(err, context.Canceled) || errors.Is(err, api.ErrUnreachable) {
		t.Errorf("canceled call returned %v, want context.Canceled only", err)
	}
}

// A condition on a node in maintenance produces no event. The event is produced if the condition
// persists after the maintenance.
func TestEvents_MaintenanceSuppressesConditions(t *testing.T) {
	live := &server.LiveState{}
	live.Publish(apitest.HealthyCluster())
	s := apitest.HealthyCluster()
	s.Rev++
	s.Record = s.Record.WithMaintenance(cluster.Maintenance{Node: "db3", By: "ann"})
	f := s.Facts["db3"]
	f.Value.Conditions = []cluster.Condition{{Reason: cluster.ServerDown}}
	s.Facts["db3"] = f
	reported := func() (all []cluster.NodeName) {
		events, _ := live.EventsSince(0)
		for _, e := range events {
			if e.Kind == api.ConditionBegan {
				all = append(all, e.Node)
			}
		}
		return all
	}

	live.Publish(s)
	if got := reported(); len(got) > 0 {
		t.Errorf("conditions were reported during maintenance for %v", got)
	}
	s.Rev++
	s.Record = s.Record.WithoutMaintenance("db3")
	live.Publish(s)
	if got := reported(); len(got) != 1 || got[0] != "db3" {
		t.Errorf("after the maintenance, conditions were reported for %v, want db3", got)
	}
}
