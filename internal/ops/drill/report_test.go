package drill

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

const scriptInjection = `<script>alert(1)</script>`

func sampleReport() *Report {
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }
	return &Report{Cluster: "shop", What: "the server of db1 is killed", From: "db1", To: "db2", Took: ms(9000),
		Watched: []ProbeResult{{Target: targetApplication, Name: "the application, " + scriptInjection, Out: ms(910), Outages: []Outage{{Took: ms(910)}},
			Errors: []ErrorCount{{Error: "refused by " + scriptInjection, Times: 7}}}},
		Clients: []ClientReconnectResult{{User: scriptInjection, Host: "web1", Before: 3, After: 3, Back: new(ms(1200))}, {User: "old", Host: "web2", Before: 1, Missing: true}},
		Switches: []timeline.Switch{{Kind: timeline.KindFailover, Ended: true, From: "db1", To: "db2", Detail: scriptInjection,
			Changes: []timeline.Change{{ClusterRecordSummary: timeline.ClusterRecordSummary{Phase: cluster.PhaseSteady}}}}},
		Problems: []string{scriptInjection}}
}

func TestHTML_EscapesUntrustedText(t *testing.T) {
	page, err := sampleReport().HTML()
	if err != nil {
		t.Fatal(err)
	}
	if text := string(page); strings.Contains(text, "<script") || strings.Count(text, "&lt;script") < 5 ||
		!strings.Contains(text, "unavailable for 910 ms") || !strings.Contains(text, "<svg") {
		t.Errorf("the page is %s", text)
	}
}

func TestTextReport_StartsWithOutageAndLostWrites(t *testing.T) {
	for want, writes := range map[string]LostWriteCheck{
		"not checked (no table)":                                              {NotCheckedWhy: "no table"},
		"none of the drill's 90 acknowledged writes":                          {Checked: true, Acknowledged: 90},
		"2 of the drill's 90 acknowledged writes are missing":                 {Checked: true, Acknowledged: 90, Lost: 2},
		"none of the drill's 90 acknowledged writes; the new primary lacks 3": {Checked: true, Acknowledged: 90, PossiblyLost: 3},
	} {
		r := sampleReport()
		r.Writes, r.Problems = writes, nil
		if text := r.Text(timeline.TextRenderer{}); !strings.HasPrefix(text, "shop: the application was unavailable for 910 ms.\nLost writes: "+want) {
			t.Errorf("the report does not begin with the outage and %q: %s", want, text)
		}
		if r.Failed() != (writes.Lost > 0) {
			t.Errorf("%s: Failed is %t", want, r.Failed())
		}
	}
}

func TestPossiblyLostCount_IncludesOnlyAcknowledgedTransactionsSinceFault(t *testing.T) {
	reports := []api.LostReport{{At: "2026-01-01T10:00:00Z", Acknowledged: "possibly", Transactions: 1},
		{At: "2026-01-01T10:00:02Z", Acknowledged: "no", Transactions: 2}, {At: "2026-01-01T09:59:59Z", Acknowledged: "possibly", Transactions: 4}}
	if got := countPossiblyLostTransactions(reports, time.Date(2026, 1, 1, 10, 0, 0, 5e8, time.UTC)); got != 1 {
		t.Errorf("got %d, want 1", got)
	}
}

func TestAdvice_DependsOnFaultAndDrillResult(t *testing.T) {
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }
	doctor := api.OutageEstimate{Advice: []api.Advice{{AppliesTo: api.ScenarioServerHang, Text: "timing.hang"},
		{AppliesTo: "the server is unreachable", Text: "probes"}, {AppliesTo: "host failure", Text: "timing.lease"}}}
	for _, tt := range []struct {
		scenario                  string
		databaseMS, applicationMS int
		want                      []string // the beginning of each recommendation
	}{
		{api.ScenarioServerCrash, 917, 1000, nil},
		{api.ScenarioServerCrash, 917, 4250, []string{"The application was unavailable for 4.25 s, but the database for only 917 ms", "For the recommended driver"}},
		{api.ScenarioSwitchover, 5000, 5100, []string{"The address of --connect", "For the recommended driver"}},
		{api.ScenarioServerHang, 300, 300, []string{"timing.hang"}},
		{api.ScenarioHostLost, 300, 300, []string{"timing.lease"}},
	} {
		r := &Report{Switches: []timeline.Switch{{Took: ms(234)}},
			Watched: []ProbeResult{{Target: targetDatabase, Out: ms(tt.databaseMS)}, {Target: targetApplication, Out: ms(tt.applicationMS)}}}
		if got := buildAdvice(r, tt.scenario, doctor); !slices.EqualFunc(got, tt.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", tt.scenario, got, tt.want)
		}
	}
}

func TestHTMLReport_PositionsOutagesOnTimelineBar(t *testing.T) {
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }
	r := &Report{Took: ms(10_000)}
	got := r.Pieces(ProbeResult{Outages: []Outage{{At: ms(-10), Took: ms(1010)}, {At: ms(5000), Took: ms(1)}, {At: ms(9000), Took: ms(2000), Open: true}}})
	if want := []BarSegment{{0, 100}, {500, 3}, {900, 100}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUnhealthyClusterDescription_NamesNodeHeldForOperator(t *testing.T) {
	got := describeUnhealthyNodes(api.Status{HasRecord: true, Phase: cluster.PhaseSteady, Primary: "db1", Nodes: []api.NodeStatus{
		{Name: "db1", RuntimeRole: api.RolePrimary, Server: cluster.ServerUp},
		{Name: "db2", RuntimeRole: api.RoleHeld, Server: cluster.ServerUp, Held: "diverged"},
		{Name: "db3", RuntimeRole: api.RoleReplica, Server: cluster.ServerUp, ReadOnly: true, Source: "db1", Receiving: true, Behind: new(uint64)}}})
	if got != "db2: the node is held: diverged" {
		t.Errorf("got %s", got)
	}
}

func TestTextReport_ListsClientsThatDidNotReconnect(t *testing.T) {
	r := sampleReport()
	r.Advice = buildAdvice(r, api.ScenarioHostLost, api.OutageEstimate{Advice: []api.Advice{{AppliesTo: "host failure", Text: "timing.lease is long"}}})
	text := r.Text(timeline.TextRenderer{})
	for _, want := range []string{"db2 took over", "unavailable for 910 ms", "within 1.20 s", "old@web2", "not yet", "7 × refused",
		"have not come back", "timing.lease is long", "failover: db1 to db2"} {
		if !strings.Contains(text, want) {
			t.Errorf("the report does not contain %q: %s", want, text)
		}
	}
	if !r.Failed() {
		t.Error("Failed must be true for a cluster that has not recovered")
	}
}
