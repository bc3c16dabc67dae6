package endpointmgr

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// rig is db1, which has just become primary at epoch 5, as far as endpoints need it.
type rig struct {
	node.Node
	*Set
	timeline *timeline.Recorder
	log      *endpointtest.Log

	mu    sync.Mutex
	leads []cluster.EndpointStatus
	news  chan struct{}
}

func newRig() *rig {
	r := &rig{log: &endpointtest.Log{}, news: make(chan struct{}, 1),
		timeline: timeline.NewRecorder(timeline.Options{Node: "db1", Now: clock.Now}),
		Node:     node.Node{Self: "db1", Cache: node.NewClusterCache(), Conditions: node.Conditions{}}}
	r.Settings.Nodes = []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole}}
	r.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db1"}
	r.Cache.RecordRev = 51
	r.timeline.Saw(r.Cache.Record, r.Cache.RecordRev)
	return r
}

// options are for endpoints that report to this node.
func (r *rig) options(c *config.Config) Options {
	log := slog.New(slog.NewTextHandler(r.log, nil))
	return Options{Config: c, Timeline: r.timeline, Log: log, Wall: time.Now, Report: r.heard}
}

func (r *rig) heard(leads []cluster.EndpointStatus) {
	r.mu.Lock()
	r.leads = leads
	r.mu.Unlock()
	select {
	case r.news <- struct{}{}:
	default:
	}
}

// shown is where the endpoints lead, as this node says it.
func (r *rig) shown() []cluster.EndpointStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leads
}

// lead has real endpoints of a configuration lead to this host, until the test ends.
func lead(t *testing.T, files map[string]string, endpoints string) *rig {
	t.Helper()
	r := standBy(t, files, endpoints)
	r.lead()
	return r
}

// standBy has the endpoints ready, and nothing wanted of them yet.
func standBy(t *testing.T, files map[string]string, endpoints string) *rig {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		write(name, text)
	}
	write("password", "secret")
	cfg, found := config.Parse(filepath.Join(dir, "baton.yaml"), fmt.Appendf(nil, `node: db1
cluster: shop
data_dir: %[1]s/data
run_dir: %[1]s/run
nodes: [{name: db1, address: 10.77.0.11}, {name: db2, address: 10.77.0.12}, {name: db3, address: 10.77.0.13}]
server: {password_file: password, replication: {password_file: password}, probe: {password_file: password}}
endpoints:
%[2]s`, dir, endpoints))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}

	r := newRig()
	o := r.options(cfg)
	if o.Passwords, found = cfg.Passwords(); found.Err() != nil {
		t.Fatal(found.Err())
	}
	var err error
	if r.Set, err = Open(o); err != nil {
		t.Fatal(err)
	}
	r.run(t)
	return r
}

// run has the endpoints go until the test ends.
func (r *rig) run(t *testing.T) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	r.Run(ctx, running.Go)
	t.Cleanup(func() {
		stop()
		running.Wait()
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

// looks is what this node makes of what it has seen, while it has the lease and lets
// clients in.
func (r *rig) looks() (reconcile.Input, node.TickInput) {
	now := clock.Now()
	s := node.TickInput{Now: now, WallTime: time.Now(), Lease: lease.Lease{Epoch: 5, Until: now.Add(time.Hour)}, StoreRecoveredAt: now}
	in := r.ReconcileInput(s)
	in.Host.Gate = reconcile.GateOpenLeased
	return in, s
}

// lead has this node serve, so that the endpoints are led here.
func (r *rig) lead() {
	r.Cache.UpdateFact("db1", cluster.Fact{Node: "db1", ServingEpoch: 5}, 60, clock.Now())
	in, s := r.looks()
	r.Lead(in, r.DecisionInput(s))
}

// until waits until it is so.
func (r *rig) until(t *testing.T, so func() string) {
	t.Helper()
	limit := time.NewTimer(30 * time.Second)
	defer limit.Stop()
	for so() != "" {
		select {
		case <-r.news:
		case <-limit.C:
			t.Fatalf("%s; the log:\n%s", so(), r.log)
		}
	}
}

// status is what people are shown of an endpoint.
func (r *rig) status(name string) string {
	for _, l := range r.shown() {
		if l.Endpoint == name {
			return l.String()
		}
	}
	return "nothing"
}

// condition is what the node says is wrong with its endpoints once its term is steady.
func (r *rig) condition() string {
	r.EndpointStatuses, r.Cache.Record.Phase = r.shown(), cluster.PhaseSteady
	r.UpdateConditions(cluster.Fact{Node: "db1", ServingEpoch: 5})
	r.Cache.Record.Phase = cluster.PhasePromoting
	return r.Conditions[cluster.EndpointWrong].Detail
}

// history is what the timeline has of how an endpoint was led here.
func (r *rig) history(name string) string { return r.told(timeline.Endpoint(name)) }

// told is what the timeline has of a step.
func (r *rig) told(step timeline.Step) string {
	part, _ := r.timeline.Part(5)
	var said []string
	for _, e := range part.Events {
		if e.Step == step {
			said = append(said, string(e.Outcome)+": "+e.Detail)
		}
	}
	return strings.Join(said, "\n")
}

// answering is a server of a vendor or of one's own. It says what it was asked for.
func answering(t *testing.T, answer http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(answer)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s.URL
}
