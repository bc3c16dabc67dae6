package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withCascadingReplica lets db3 replicate from db2. Only db2 acknowledges.
func withCascadingReplica(w *World) {
	w.Self = "db3"
	w.Settings.Nodes[2].Follows, w.Settings.Nodes[2].NeverPromote = "db2", true
	w.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
	editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Source, f.Server.Replica.SemiSync = "db2", false })(w)
}

func TestChooseCascadingSource_FallsBackToPrimary(t *testing.T) {
	directAt := func(position string) worldOption {
		return editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Source, f.Server.Executed = "db1", mustParseGTID(position) })
	}
	for name, tt := range map[string]struct {
		change worldOption
		want   cluster.NodeName // empty for the primary
	}{
		"healthy source":                   {func(*World) {}, "db2"},
		"server of the source is down":     {editFact("db2", serverDown), ""},
		"agent of the source is silent":    {withStaleFact("db2"), ""},
		"source has stopped applying":      {editFact("db2", func(f *cluster.Fact) { f.Server.Replica.Applier = false }), ""},
		"source has errant transactions":   {editFact("db2", func(f *cluster.Fact) { f.Errant = mustParseGTID("0-2-101") }), ""},
		"source does not log its updates":  {editFact("db2", func(f *cluster.Fact) { f.Server.LogUpdates = false }), ""},
		"source is in maintenance":         {inMaintenance("db2"), ""},
		"source has purged its logs":       {editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Purged = true }), ""},
		"replica is still in the ack set":  {withAckMembers("db2", "db3"), ""},
		"source has returned and lags":     {directAt("0-1-5000"), ""},
		"source has returned and is close": {directAt("0-1-200"), "db2"},
		"store is unavailable":             {func(w *World) { w.StoreUnavailable = true; withStaleFact("db2")(w) }, "db2"},
	} {
		if got := ChooseCascadingSource(newWorld(withCascadingReplica, tt.change), testNow); got != tt.want {
			t.Errorf("%s: the source is %q, want %q", name, got, tt.want)
		}
	}
}

// The cascading replica may have received errant transactions from its source.
func TestElection_IgnoresDataOfCascadingReplica(t *testing.T) {
	out := Next(newWorld(withCascadingReplica, electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-120")), testNow)
	if out.Next == nil || out.Next.Primary != "db2" || out.Next.Source != "" || out.Next.Required.Contains(mustParseGTID("0-1-120")) {
		t.Errorf("got %s (%s), %+v; want db2 without a fetch", out.Why, out.Detail, out.Next)
	}
}

func TestElection_PromotesNodeAtManualSiteOnlyOnOperatorRequest(t *testing.T) {
	election := func(sites []string, more ...worldOption) Outcome {
		w := newWorld(append(more, electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-120"))...)
		w.Settings.ManualSites = []string{"cloud"}
		for i, site := range sites {
			w.Settings.Nodes[i].Site = site
		}
		return Next(w, testNow)
	}
	if out := election([]string{"a", "b", "cloud"}); out.Next == nil || out.Next.Primary != "db2" || out.Next.Source != "db3" {
		t.Errorf("got %s, %+v; want db2, which fetches from the manual site", out.Why, out.Next)
	}
	if out := election([]string{"cloud", "a", "cloud"}); out.Next == nil || out.Next.Primary != "db3" {
		t.Errorf("got %s, %+v; want an automatic failover within the manual site", out.Why, out.Next)
	}

	onlyManual := []string{"a", "cloud", "cloud"}
	if out := election(onlyManual); out.Next != nil || out.Why != cluster.NoEligibleCandidate {
		t.Errorf("got %s, %+v; want the election to wait", out.Why, out.Next)
	}
	out := election(onlyManual, withRequest(cluster.Request{Kind: cluster.RequestFailover, To: "db2", Epoch: 6}))
	if out.Next == nil || out.Next.Candidate != "db2" || out.Next.Force {
		t.Fatalf("got %s, %+v; want the operator's candidate without force", out.Why, out.Next)
	}
	if out := election(onlyManual, editRecord(func(r *cluster.Record) { r.Candidate = "db2" })); out.Next == nil || out.Next.Primary != "db2" {
		t.Errorf("got %s, %+v; want the operator's candidate as the primary", out.Why, out.Next)
	}
}
