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

const evil = `<script>alert(1)</script>`

func sample() *Report {
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }
	return &Report{Cluster: "shop", What: "the server of db1 is killed", From: "db1", To: "db2", Took: ms(9000),
		Watched: []Watched{{Name: "the application, " + evil, Out: ms(910), Outages: []Outage{{Took: ms(910)}},
			Errors: []Failed{{Error: "refused by " + evil, Times: 7}}}},
		Clients: []Client{{User: evil, Host: "web1", Before: 3, After: 3, Back: new(ms(1200))}, {User: "old", Host: "web2", Before: 1, Missing: true}},
		Switches: []timeline.Switch{{Kind: timeline.Failover, Ended: true, From: "db1", To: "db2", Detail: evil,
			Changes: []timeline.Change{{RecordSummary: timeline.RecordSummary{Phase: cluster.PhaseSteady}}}}},
		Problems: []string{evil}}
}

func TestWhatUsersAreCalledStaysText(t *testing.T) {
	page, err := sample().HTML()
	if err != nil {
		t.Fatal(err)
	}
	if text := string(page); strings.Contains(text, "<script") || strings.Count(text, "&lt;script") < 5 ||
		!strings.Contains(text, "out for 910 ms") || !strings.Contains(text, "<svg") {
		t.Errorf("the page is %s", text)
	}
}

func TestWhatIsNotAsBeforeIsNotSaidToBe(t *testing.T) {
	r := sample()
	if got := r.headline(); got != "the server of db1 is killed; db2 took over. After 9.00 s not all was as before" {
		t.Error(got)
	}
	r.Problems = nil
	if got := r.headline(); got != "the server of db1 is killed; db2 took over. All was as before after 9.00 s" {
		t.Error(got)
	}
}

func TestAnOutageIsDrawnWhereItWas(t *testing.T) {
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }
	r := &Report{Took: ms(10_000)}
	got := r.Pieces(Watched{Outages: []Outage{{At: ms(-10), Took: ms(1010)}, {At: ms(5000), Took: ms(1)}, {At: ms(9000), Took: ms(2000), Open: true}}})
	if want := []Piece{{0, 100}, {500, 3}, {900, 100}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheReportNamesTheNodeThatWaitsForAPerson(t *testing.T) {
	got := unsettled(api.Status{HasRecord: true, Phase: cluster.PhaseSteady, Primary: "db1", Nodes: []api.NodeStatus{
		{Name: "db1", Part: api.RolePrimary}, {Name: "db2", Part: api.RoleHeld}, {Name: "db3", Part: api.RoleReplica, Receiving: true}}})
	if got != "steady, primary db1, db2 is held" {
		t.Errorf("got %s", got)
	}
}

func TestTheReportSaysWhoIsMissing(t *testing.T) {
	r := sample()
	r.Advice = advice(r, api.OutageEstimate{Advice: []api.Advice{{Text: "timing.lease is long"}}})
	text := r.Text(timeline.TextRenderer{})
	for _, want := range []string{"db2 took over", "out for 910 ms", "within 1.20 s", "old@web2", "not yet", "7 × refused",
		"have not come back", "timing.lease is long", "failover: db1 to db2"} {
		if !strings.Contains(text, want) {
			t.Errorf("nothing says %q: %s", want, text)
		}
	}
	if !r.Failed() {
		t.Error("a cluster that is not as before is a failure")
	}
}
