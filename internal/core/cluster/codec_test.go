package cluster_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
	"github.com/baton-db/baton/internal/core/gtid"
)

func populatedValues() (cluster.Record, cluster.Lease, cluster.Fact, cluster.View, cluster.Request) {
	at := gtid.MustParse("0-*-5,0-1-100")
	r := cluster.Record{
		SchemaVersion: 1, Epoch: 5, Phase: cluster.PhaseHandoff, Primary: "db1", Candidate: "db2", Previous: "db3", Planned: true,
		Reason: cluster.SwitchoverRequested, Detail: "asked", By: "db2", Request: "r1", Force: true,
		ForcedEpoch: 2, Required: at, Source: "db3",
		Failed: []cluster.NodeName{"db3"}, Joining: "db3", Paused: &cluster.Pause{By: "ann", At: "now"},
		Maintenance: []cluster.Maintenance{{Node: "db3", By: "ann", At: "now"}}, Since: "then", FailoverTimes: []int64{1, 2},
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1, PrimaryIncarnation: "s"}},
	}

	l := cluster.Lease{SchemaVersion: 1, Epoch: 5, Holder: "db1", Agent: "a", Seq: 7, Length: 2e9}
	f := cluster.Fact{
		Schema: 1, Node: "db2", Agent: "a", Seq: 3, Mode: cluster.ModeActive, ConfigHash: "c", Epoch: 5, RecordRev: 50,
		NewestSeenEpoch: 5, FencedEpoch: 4, Gate: "leased",
		Promise:       &cluster.Promise{Epoch: 6, Incarnation: "s", Received: at, Executed: at, Marker: 5},
		FinalPosition: &cluster.Position{Epoch: 5, At: at},
		Server: cluster.ServerFact{State: cluster.ServerUp, Incarnation: "s", Version: "10.11.6", ID: 2, ReadOnly: true,
			BinLog: true, Executed: at, Marker: 5,
			Replica:        cluster.ReplicaFact{Source: "db1", Receiver: true, Received: at},
			SemiSyncSource: cluster.SemiSyncFact{Enabled: true, Clients: 1}},
		CutReplicas: []cluster.NodeName{"db3"}, CutPosition: at, Errant: at, ErrantReport: cluster.ErrantSummary{What: "w", ReportPath: "s", UndoObstacle: "i"},
		Conditions: []cluster.Condition{{Reason: cluster.Diverged}},
		Network:    cluster.HealthResult{State: cluster.HealthUp, Micros: 5}, MACs: []string{"m"}, Addresses: []string{"a"},
	}

	v := cluster.View{Schema: 1, Observer: "db3", Agent: "a", Seq: 1,
		Nodes: map[cluster.NodeName]cluster.NodeView{"db1": {Server: cluster.HealthResult{State: cluster.HealthDown, Evidence: "e"}}}}
	q := cluster.Request{SchemaVersion: 1, ID: "r1", Kind: cluster.RequestSwitchover, To: "db2", By: "ann", Epoch: 5, At: "now"}
	return r, l, f, v, q
}

func mustEncode[T cluster.Record | cluster.Lease | cluster.Fact | cluster.View | cluster.Request](t testing.TB,
	v T) []byte {
	t.Helper()
	b, err := cluster.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzDecode checks that no stored value causes a panic, and that a decoded value survives a round
// trip unchanged.
func FuzzDecode(f *testing.F) {
	r, l, fact, v, q := populatedValues()
	for _, b := range [][]byte{mustEncode(f, r), mustEncode(f, l), mustEncode(f, fact), mustEncode(f, v), mustEncode(f, q)} {
		f.Add(b)
		for _, odd := range clustertest.Corruptions(b) {
			f.Add(odd)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkRoundTrip(t, b, cluster.DecodeRecord)
		checkRoundTrip(t, b, cluster.DecodeLease)
		checkRoundTrip(t, b, cluster.DecodeFact)
		checkRoundTrip(t, b, cluster.DecodeView)
		checkRoundTrip(t, b, cluster.DecodeRequest)
	})
}

func checkRoundTrip[T cluster.Record | cluster.Lease | cluster.Fact | cluster.View | cluster.Request](t *testing.T, b []byte,
	decode func([]byte) (T, error)) {
	v, err := decode(b)
	if err != nil {
		return
	}
	once := mustEncode(t, v)
	w, err := decode(once)
	if err != nil {
		t.Fatalf("%s\nwas decoded and encoded as\n%s\nwhich cannot be decoded: %v", b, once, err)
	}
	if twice := mustEncode(t, w); !bytes.Equal(once, twice) {
		t.Fatalf("%s\nwas encoded as\n%s\nand then as\n%s", b, once, twice)
	}
}

func TestDecode_RejectsInvalidValues(t *testing.T) {
	for name, tt := range map[string]struct {
		edit  func(*cluster.Record)
		newer bool
		ok    bool
	}{
		"valid record":   {func(*cluster.Record) {}, false, true},
		"newer schema":   {func(r *cluster.Record) { r.SchemaVersion = cluster.MaxSchemaVersion + 1 }, true, false},
		"missing schema": {func(r *cluster.Record) { r.SchemaVersion = 0 }, false, false},
		"unknown phase":  {func(r *cluster.Record) { r.Phase = "resting" }, true, false},
		"no phase":       {func(r *cluster.Record) { r.Phase = "" }, true, false},
		"steady without a primary": {func(r *cluster.Record) { r.Phase, r.Primary = cluster.PhaseSteady, "" }, false,
			false},
		"an election with a primary":         {func(r *cluster.Record) { r.Phase = cluster.PhaseElecting }, false, false},
		"handoff without a candidate":        {func(r *cluster.Record) { r.Candidate = "" }, false, false},
		"epoch 0":                            {func(r *cluster.Record) { r.Epoch = 0 }, false, false},
		"epoch out of range":                 {func(r *cluster.Record) { r.Epoch = ^cluster.Epoch(0) }, false, false},
		"negative acknowledgement count":     {func(r *cluster.Record) { r.Quorums[0].K = -1 }, false, false},
		"ack set member without a name":      {func(r *cluster.Record) { r.Quorums[0].Members[0] = "" }, false, false},
		"more acknowledgements than members": {func(r *cluster.Record) { r.Quorums[0].K = 3 }, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, _, _, _, _ := populatedValues()
			tt.edit(&r)
			_, err := cluster.DecodeRecord(mustEncode(t, r))
			if (err == nil) != tt.ok || errors.Is(err, cluster.ErrNewerSchema) != tt.newer {
				t.Errorf("got %v", err)
			}
		})
	}

	_, _, f, _, _ := populatedValues()
	f.NewestSeenEpoch = ^cluster.Epoch(0)
	if _, err := cluster.DecodeFact(mustEncode(t, f)); err == nil {
		t.Error("a fact with an out-of-range epoch was accepted")
	}
}

// Top-level fields that a newer version added must survive decoding and encoding.
func TestDecodeRecord_PreservesUnknownFields(t *testing.T) {
	r, _, _, _, _ := populatedValues()
	b := append(bytes.TrimSuffix(mustEncode(t, r), []byte("}")), `,"tomorrow":{"a":[1,2]}}`...)
	got, err := cluster.DecodeRecord(b)
	if err != nil {
		t.Fatal(err)
	}
	got.Epoch++
	if b := mustEncode(t, got); !bytes.Contains(b, []byte(`"tomorrow":{"a":[1,2]}`)) ||
		!bytes.Contains(b, []byte(`"epoch":6`)) {
		t.Errorf("encoded as %s", b)
	}
}
