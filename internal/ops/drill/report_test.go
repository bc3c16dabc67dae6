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
		Watched: []ProbeResult{{Name: "the application, " + scriptInjection, Out: ms(910), Outages: []Outage{{Took: ms(910)}},
			Errors: []ErrorCount{{Error: "refused by " + scriptInjection, Times: 7}}}},
		Clients: []Client{{User: scriptInjection, Host: "web1", Before: 3, After: 3, Back: new(ms(1200))}, {User: "old", Host: "web2", Before: 1, Missing: true}},
		Switches: []timeline.Switch{{Kind: timeline.KindFailover, Ended: true, From: "db1", To: "db2", Detail: scriptInjection,
			Changes: []timeline.Change{{RecordSummary: timeline.RecordSummary{Phase: cluster.PhaseSteady}}}}},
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

func TestHeadline_ReportsIncompleteRecovery(t *testing.T) {
	r := sampleReport()
	if got := r.headline(); got != "the server of db1 is killed; db2 took over. Recovery was incomplete after 9.00 s" {
		t.Error(got)
	}
	r.Problems = nil
	if got := r.headline(); got != "the server of db1 is killed; db2 took over. Fully recovered after 9.00 s" {
		t.Error(got)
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

func TestUnhealthyClusterDescription_NamesNodeOnHold(t *testing.T) {
	got := describeAbnormalState(api.Status{HasRecord: true, Phase: cluster.PhaseSteady, Primary: "db1", Nodes: []api.NodeStatus{
		{Name: "db1", RuntimeRole: api.RolePrimary}, {Name: "db2", RuntimeRole: api.RoleHeld}, {Name: "db3", RuntimeRole: api.RoleReplica, Receiving: true}}})
	if got != "steady, primary db1, db2 is held" {
		t.Errorf("got %s", got)
	}
}

func TestTextReport_ListsClientsThatDidNotReconnect(t *testing.T) {
	r := sampleReport()
	r.Advice = buildAdvice(r, api.OutageEstimate{Advice: []api.Advice{{Text: "timing.lease is long"}}})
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
