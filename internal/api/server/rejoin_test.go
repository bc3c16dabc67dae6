package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// rejoinStateAfter returns the state of a rejoin request for db3 after a sequence of records.
func rejoinStateAfter(t *testing.T, method cluster.RejoinMethod, records ...cluster.Record) api.RequestState {
	t.Helper()
	q := cluster.Request{ID: "r1", Kind: cluster.RequestRejoin, Node: "db3", Method: method}
	var l server.LiveState
	l.Publish(api.Snapshot{Rev: 1, Requests: []cluster.Request{q},
		Record: cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady}})
	for i, r := range records {
		r.Epoch, r.Phase = 5, cluster.PhaseSteady
		l.Publish(api.Snapshot{Rev: cluster.Revision(i + 2), Record: r})
	}
	state, ok := l.RequestState("r1")
	if !ok {
		t.Fatal("the request is not tracked")
	}
	return state
}

func TestRejoinRequest_StateTransitions(t *testing.T) {
	running := cluster.Record{Rejoin: &cluster.Rejoin{ID: "r1", Node: "db3", Method: cluster.RejoinReclone}}
	other := cluster.Record{Rejoin: &cluster.Rejoin{ID: "r2", Node: "db2", Method: cluster.RejoinReclone}}
	ended := func(id, failed string, m cluster.RejoinMethod) cluster.Record {
		return cluster.Record{Rejoined: &cluster.FinishedRejoin{ID: id, Node: "db3", Method: m, Failed: failed, Detail: "in words"}}
	}
	for name, tt := range map[string]struct {
		state  api.RequestState
		status api.RequestStatus
		detail string
	}{
		"not processed yet":          {rejoinStateAfter(t, cluster.RejoinReclone), api.Pending, ""},
		"in progress":                {rejoinStateAfter(t, cluster.RejoinReclone, running), api.Accepted, ""},
		"another rejoin in progress": {rejoinStateAfter(t, cluster.RejoinReclone, other), api.Pending, ""},
		"the node replicates again": {rejoinStateAfter(t, cluster.RejoinReclone, running, ended("r1", "", cluster.RejoinReclone)), api.Done,
			"db3 is replicating again; in words"},
		"it failed": {rejoinStateAfter(t, cluster.RejoinReclone, running,
			ended("r1", "the donor died", cluster.RejoinReclone)), api.Failed, "the donor died"},
		"another rejoin ended": {rejoinStateAfter(t, cluster.RejoinReclone, running, ended("r0", "", cluster.RejoinReclone)), api.Failed,
			"the rejoin is no longer running and its result is unknown: see `baton status`"},
		"the node is put on hold": {rejoinStateAfter(t, cluster.RejoinHold, ended("r1", "", cluster.RejoinHold)),
			api.Done, "db3 is left as it is"},
		"a hold cancels a running rejoin": {rejoinStateAfter(t, cluster.RejoinHold, ended("r0", "called off by ann", cluster.RejoinReclone)),
			api.Done, "db3 is left as it is"},
	} {
		if tt.state.Status != tt.status || tt.state.Detail != tt.detail {
			t.Errorf("%s: %s %q, want %s %q", name, tt.state.Status, tt.state.Detail, tt.status, tt.detail)
		}
	}
}

// fakeRejoinInspector returns a fixed inspection result.
type fakeRejoinInspector struct {
	inspection api.RejoinInspection
	err        error
}

func (h fakeRejoinInspector) InspectRejoin(context.Context, decide.RejoinPlan) (api.RejoinInspection, error) {
	return h.inspection, h.err
}

func TestPlanRejoin_ReportsPlanAndProblems(t *testing.T) {
	nodes := []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
		{Name: "db3", Role: cluster.DataRole}}
	settings := cluster.Settings{Cluster: "shop", Nodes: nodes, HeartbeatInterval: time.Second, AckLeaveTimeout: time.Second}
	world := decide.World{Self: "db1", Settings: settings, RecordRev: 1,
		Record: cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
		Facts:  map[cluster.NodeName]decide.ObservedValue[cluster.Fact]{}}
	for _, n := range nodes {
		f := cluster.Fact{Node: n.Name, Mode: cluster.ModeActive, Epoch: 5, Server: cluster.ServerFact{State: cluster.ServerUp}}
		f.Server.Replica = cluster.ReplicaFact{Source: "db1", Started: true, Receiver: true, Applier: true}
		if n.Name == "db1" {
			f.ServingEpoch, f.Server.Replica = 5, cluster.ReplicaFact{}
		}
		world.Facts[n.Name] = decide.ObservedValue[cluster.Fact]{Value: f}
	}

	requestPlan := func(body string, h fakeRejoinInspector, w *decide.World) (int, api.RejoinPlan, string) {
		var l server.LiveState
		l.Publish(api.Snapshot{Settings: settings, Rev: 1, Record: world.Record, World: w})
		s := server.NewServer(server.Options{Live: &l, Rejoins: h, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		got := httptest.NewRecorder()
		s.SocketHandler().ServeHTTP(got, httptest.NewRequestWithContext(t.Context(), http.MethodPost,
			"/v1/rejoin/plan", strings.NewReader(body)))
		var p api.RejoinPlan
		_ = json.Unmarshal(got.Body.Bytes(), &p) // an error response leaves the plan empty
		return got.Code, p, got.Body.String()
	}

	const reclone = `{"kind": "rejoin", "node": "db3", "method": "reclone"}`
	healthy := fakeRejoinInspector{inspection: api.RejoinInspection{DataDir: "/data", DonorBytes: 5}}
	if code, p, text := requestPlan(reclone, healthy, &world); code != http.StatusOK || p.Donor != "db2" || p.Refused != "" ||
		p.Inspection == nil || p.Inspection.DataDir != "/data" {
		t.Errorf("valid request: %d %s", code, text)
	}
	lacking := fakeRejoinInspector{inspection: api.RejoinInspection{Problems: []string{"on db3: no mbstream"}}}
	if _, p, text := requestPlan(reclone, lacking, &world); p.Refused != "on db3: no mbstream" {
		t.Errorf("a host problem did not refuse the plan: %s", text)
	}
	if code, _, text := requestPlan(reclone, fakeRejoinInspector{err: errors.New("db2 does not respond")},
		&world); code != http.StatusServiceUnavailable || !strings.Contains(text, "db2 does not respond") {
		t.Errorf("failed host inspection: %d %s", code, text)
	}
	if _, p, text := requestPlan(`{"kind": "rejoin", "node": "db1", "method": "reclone"}`, healthy,
		&world); !strings.Contains(p.Refused, "baton switchover") || p.Inspection != nil {
		t.Errorf("rejoin of the primary: %s", text)
	}
	for body, want := range map[string]int{
		`{"kind": "rejoin", "node": "db9"}`:                      http.StatusBadRequest,
		`{"kind": "switchover"}`:                                 http.StatusBadRequest,
		`{"kind": "pause", "method": "reclone"}`:                 http.StatusBadRequest,
		`{"kind": "rejoin", "node": "db3", "method": "reclone"}`: http.StatusServiceUnavailable, // the snapshot has no World
	} {
		if code, _, text := requestPlan(body, healthy, nil); code != want {
			t.Errorf("%s: %d %s", body, code, text)
		}
	}
}

type inspectorFunc func(context.Context) (api.RejoinInspection, error)

func (f inspectorFunc) InspectRejoin(ctx context.Context, _ decide.RejoinPlan) (api.RejoinInspection, error) {
	return f(ctx)
}

func TestStatus_AdvisesOnlyARecloneThatTheHostsAccept(t *testing.T) {
	s := apitest.HealthyCluster()
	db3 := s.Facts["db3"]
	db3.Value.Server.Replica.Broken, db3.Value.Conditions = true, []cluster.Condition{{Reason: cluster.ReplicaBroken, Detail: "error 1062"}}
	s.Facts["db3"] = db3
	c, client := startServer(t, apitest.WithDecisionInput(s))
	results := make(chan fakeRejoinInspector)
	c.Server.Rejoins = inspectorFunc(func(ctx context.Context) (api.RejoinInspection, error) {
		select {
		case r := <-results:
			return r.inspection, r.err
		case <-ctx.Done():
			return api.RejoinInspection{}, ctx.Err()
		}
	})
	readSteps := func() string {
		st, err := client.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(st.Health.RootCauses()[0].Next)
	}
	const command = "baton rejoin db3 --reclone  #"
	if got := readSteps(); strings.Contains(got, command) || !strings.Contains(got, "--reclone --dry-run") {
		t.Errorf("during the inspection: %s", got)
	}
	for want, result := range map[string]fakeRejoinInspector{
		"a reclone of db3 would be refused: on db2: convert app.t": {inspection: api.RejoinInspection{Problems: []string{"on db2: convert app.t"}}},
		"would be refused: no route: check that the agents":        {err: errors.New("no route")},
		command: {},
	} {
		results <- result
		got := readSteps()
		for deadline := time.Now().Add(time.Minute); !strings.Contains(got, want); { // until the result is stored
			if time.Now().After(deadline) {
				t.Fatalf("got %s, want %q", got, want)
			}
			got = readSteps()
		}
		if strings.Contains(got, command) != (want == command) {
			t.Errorf("got %s, want only %q", got, want)
		}
		select {
		case results <- result:
			t.Fatal("a current result is inspected again")
		default:
		}
		c.AdvanceClock(10 * time.Second)
		if again := readSteps(); again != got {
			t.Errorf("during the next inspection: got %s, want %s", again, got)
		}
	}
}
