package store

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
)

// FuzzDecodeChange_DecodesCompletelyOrNotAtAll checks that any stored value is decoded completely or not at all, and is never
// attributed to another node or request.
func FuzzDecodeChange_DecodesCompletelyOrNotAtAll(f *testing.F) {
	request, err := cluster.Encode(cluster.Request{SchemaVersion: 1, ID: "r1", Kind: cluster.RequestPause, By: "ann"})
	if err != nil {
		f.Fatal(err)
	}
	view, err := cluster.Encode(cluster.View{Schema: 1, Observer: "db1"})
	if err != nil {
		f.Fatal(err)
	}
	for _, key := range []string{"record", "lease", "facts/db1", "views/db1", "requests/r1", "requests/r2",
		"history/7/db1", "facts/", "facts/a/b", "", "other"} {
		f.Add(key, request)
		f.Add(key, []byte(`{"schema":2,"node":"db1","observer":"db1","id":"r1"}`))
	}

	for _, odd := range clustertest.Corruptions(request) {
		f.Add("requests/r1", odd)
	}
	for _, odd := range clustertest.Corruptions(view) {
		f.Add("views/db1", odd)
	}
	s := New(nil, "shop", Options{})
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		c, ours := s.decodeChange(Event{KV: KV{Key: "/baton/shop/" + key, Value: value, Rev: 9}})
		if !ours {
			return
		}
		snap := Snapshot{Facts: map[cluster.NodeName]Entry[cluster.Fact]{}, Views: map[cluster.NodeName]Entry[cluster.View]{},
			Requests: map[string]Entry[cluster.Request]{}}
		snap.Apply(c)
		if bad := snap.UnreadableKeys(); (c.Err != nil) != (bad[key] != nil) || len(bad) > 1 {
			t.Fatalf("%q: error %v, but the unreadable keys are %v", key, c.Err, bad)
		}
		_, name, _ := strings.Cut(key, "/")
		decodedName := string(c.Fact.Node) + string(c.View.Observer) + c.Request.ID // at most one of these is set
		if c.Err != nil && (c.Record.SchemaVersion != 0 || c.Lease.SchemaVersion != 0 || decodedName != "") || c.Err == nil && decodedName != name {
			t.Fatalf("key %q with value %s was decoded as %+v", key, value, c)
		}
	})
}

func TestDecodeChange_RejectsValueWhoseNameDiffersFromKey(t *testing.T) {
	s := New(nil, "shop", Options{})
	for key, value := range map[string]string{
		"facts/db1":   `{"schema":1,"node":"db2"}`,
		"views/db1":   `{"schema":1,"observer":"db3"}`,
		"requests/r1": `{"schema":1,"id":"r2","kind":"switchover"}`,
	} {
		c, ours := s.decodeChange(Event{KV: KV{Key: "/baton/shop/" + key, Value: []byte(value), Rev: 9}})
		if !ours || c.Err == nil || !strings.Contains(c.Err.Error(), "corrupt or was written manually") ||
			c.Fact.Schema+c.View.Schema+c.Request.SchemaVersion != 0 {
			t.Errorf("%s: %+v", key, c)
		}
	}
}
