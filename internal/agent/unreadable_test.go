package agent

import (
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/leasekeeper"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// A value that is corrupt or from a future version never replaces a valid one. The agent keeps the
// previous value and shows the key and the error to the operator. It neither swaps the record nor
// fences because of it, whether the value came from the watch or from the snapshot at startup.
func TestUnreadableStoreValue_IsReportedAndIgnored(t *testing.T) {
	good := map[string]any{
		"record": cluster.Record{SchemaVersion: 1, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
			Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1}}},
		"lease": cluster.Lease{SchemaVersion: 1, Epoch: 5, Holder: "db1", Agent: "a", Length: time.Minute},
		"facts/db1": cluster.Fact{Schema: 1, Node: "db1", Agent: "a", ConfigHash: "c", Epoch: 5, ServingEpoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerUp, Executed: gtid.MustParse("0-1-9")}},
		"facts/db3": cluster.Fact{Schema: 1, Node: "db3", Agent: "a", ConfigHash: "c", Epoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true}},
		"views/db3": cluster.View{Schema: 1, Observer: "db3",
			Nodes: map[cluster.NodeName]cluster.NodeView{"db1": {Server: cluster.HealthResult{State: cluster.HealthUp}}}},
		"requests/r": cluster.Request{SchemaVersion: 1, ID: "r", Kind: "resting", By: "ann"}, // an unknown kind, which is refused
	}

	bad := map[string]func(valid []byte) []byte{
		"nothing":           func([]byte) []byte { return nil },
		"a truncated value": func(b []byte) []byte { return b[:len(b)/2] },
		"binary data":       func([]byte) []byte { return []byte("\x00\xff\xfe") },
		"another JSON type": func([]byte) []byte { return []byte(`["schema", 1]`) },
		"a future schema version": func(b []byte) []byte {
			return []byte(strings.Replace(string(b), `"schema":1`, `"schema":999`, 1))
		},
		"schema version 0": func(b []byte) []byte {
			return []byte(strings.Replace(string(b), `"schema":1`, `"schema":0`, 1))
		},
	}

	for key, value := range good {
		valid, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		for what, damage := range bad {
			t.Run(key+" holds "+what, func(t *testing.T) {
				l, kept := newHealthyReplicaLoop(t, good)
				l.onWatchBatch(store.WatchBatch{Changes: []store.Change{
					{Key: key, Kind: keyKind(key), Name: keyName(key), Rev: 99, Err: mustFailDecoding(t, key, damage(valid))}}}, clock.Now())
				now := clock.Now()
				result := l.node.Tick(node.TickInput{Now: now, WallTime: time.Now()})
				if result.Outcome.Next != nil {
					t.Errorf("the record would become %+v: %s", result.Outcome.Next, result.Outcome.Detail)
				}
				if result.Plan.HasStep("fence") || result.Plan.HasStep("promote") {
					t.Errorf("the node would act: %+v", result.Plan)
				}
				if now := cachedState(l); !slices.Equal(now, kept) {
					t.Errorf("the cached state is %v, was %v", now, kept)
				}
				shown := l.buildAPISnapshot(result.World, result.Input.LocalFact, now).Waiting
				if !slices.ContainsFunc(shown, func(w api.WaitCondition) bool {
					return w.For == cluster.NewerSchema &&
						strings.HasPrefix(w.Detail, key+": ")
				}) {
					t.Errorf("the status shows %+v", shown)
				}
			})
		}
	}

	// Try every single change that makes a valid record unreadable.
	valid, err := json.Marshal(good["record"])
	if err != nil {
		t.Fatal(err)
	}
	for what, corrupted := range clustertest.Corruptions(valid) {
		if _, err := cluster.DecodeRecord(corrupted); err != nil {
			l, kept := newHealthyReplicaLoop(t, good)
			l.onWatchBatch(store.WatchBatch{Changes: []store.Change{{Key: "record", Kind: store.KindClusterRecord, Rev: 99, Err: err}}},
				clock.Now())
			if out := l.node.Tick(node.TickInput{Now: clock.Now(), WallTime: time.Now()}).Outcome; out.Next != nil ||
				!slices.Equal(cachedState(l), kept) {
				t.Errorf("%s: %+v", what, out)
			}
		}
	}
}

// newHealthyReplicaLoop returns the main loop of db2 in a healthy cluster, and its cached state.
func newHealthyReplicaLoop(t *testing.T, good map[string]any) (*mainLoop, []string) {
	t.Helper()
	l := &mainLoop{log: slog.New(slog.DiscardHandler), wallClock: time.Now, storeLiveness: &storeLiveness{}, voter: &leasekeeper.Voter{}, observeNow: func() {},
		saveState: func(persistentState) {}, endpoints: &endpointmgr.Manager{}, hooks: &hooks.Set{},
		timeline: timeline.NewRecorder(timeline.Options{Node: "db2", Clock: "c", Now: clock.Now}),
		node: node.Node{Identity: node.Identity{Self: "db2", Agent: "b", Mode: cluster.ModeActive},
			Configuration: node.Configuration{ConfigHash: "c", Settings: cluster.Settings{
				Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
					{Name: "db3", Role: cluster.DataRole}},
				Lease: time.Minute, RenewInterval: 15 * time.Second, StoreTimeout: 7 * time.Second, HeartbeatInterval: time.Minute,
				AckLeaveTimeout: 2 * time.Minute, Acks: 1}},
			Cache: node.NewClusterCache(), Conditions: node.Conditions{}}}

	l.node.UpdateServerStatus(cluster.ServerFact{State: cluster.ServerUp, Incarnation: "s", ReadOnly: true, BinLog: true, LogUpdates: true,
		Replica: cluster.ReplicaFact{Source: "db1", Started: true, Receiver: true, SemiSync: true}}, clock.Now())
	now := clock.Now()
	l.onClusterRecord(good["record"].(cluster.Record), 50)
	l.onLeaseUpdate(good["lease"].(cluster.Lease), 90, now)
	for _, n := range []string{"db1", "db3"} {
		l.node.Cache.UpdateNodeFact(cluster.NodeName(n), good["facts/"+n].(cluster.Fact), 80, now)
	}
	l.node.Cache.UpdateProbeResults("db3", good["views/db3"].(cluster.View), 81, now)
	l.node.Cache.UpdateRequest(good["requests/r"].(cluster.Request), 82, now)
	return l, cachedState(l)
}

// cachedState returns a node's cached cluster state as strings, for comparison.
func cachedState(l *mainLoop) []string {
	b := l.node.Cache
	all := []string{string(b.Record.Primary), string(b.Record.Phase), string(b.Lease.Holder)}
	for _, n := range slices.Sorted(maps.Keys(b.Facts)) {
		all = append(all, string(n), b.Facts[n].Value.Server.Executed.String())
	}
	for _, n := range slices.Sorted(maps.Keys(b.Views)) {
		all = append(all, string(n), string(b.Views[n].Value.Nodes["db1"].Server.State))
	}
	return append(all, slices.Sorted(maps.Keys(b.Requests))...)
}

// mustFailDecoding returns the error from decoding a store value, and fails the test if decoding
// succeeds.
func mustFailDecoding(t *testing.T, key string, b []byte) error {
	t.Helper()
	var err error
	switch keyKind(key) {
	case store.KindClusterRecord:
		_, err = cluster.DecodeRecord(b)
	case store.KindLease:
		_, err = cluster.DecodeLease(b)
	case store.KindNodeFact:
		_, err = cluster.DecodeFact(b)
	case store.KindProbeView:
		_, err = cluster.DecodeView(b)
	default:
		_, err = cluster.DecodeRequest(b)
	}
	if err == nil {
		t.Fatalf("%s with value %q was decoded without error", key, b)
	}
	return err
}

func keyKind(key string) store.ValueKind {
	kind, _, _ := strings.Cut(key, "/")
	return map[string]store.ValueKind{"record": store.KindClusterRecord, "lease": store.KindLease, "facts": store.KindNodeFact,
		"views": store.KindProbeView, "requests": store.KindRequest}[kind]
}

func keyName(key string) string {
	_, name, _ := strings.Cut(key, "/")
	return name
}
