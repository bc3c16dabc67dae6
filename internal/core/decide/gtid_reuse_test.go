package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestRewind_WaitsUntilNoOtherServerHasTheGTIDs(t *testing.T) {
	const uuid = "33333333-3333-3333-3333-333333333333"
	errant := mustParseGTID(uuid + ":7")
	diverged := func(n cluster.NodeName, isOrigin bool) worldOption {
		return func(w *World) {
			w.Settings.Rejoin.Unacknowledged = cluster.RejoinRewind
			withDivergence(n)(w)
			editFact(n, func(f *cluster.Fact) {
				f.Errant, f.Server.Executed, f.Server.Flavor = errant, errant, "mysql"
				f.ErrantReport = cluster.ErrantSummary{ReportPath: "report", Undoable: true, Unacknowledged: isOrigin}
				if isOrigin {
					f.Server.UUID = uuid
				}
			})(w)
		}
	}
	for name, tt := range map[string]struct {
		other     worldOption
		refusal   string
		automatic cluster.NodeName
	}{
		"no other server has them": {func(*World) {}, "", "db3"},
		"a replica applied them":   {diverged("db2", false), "db2 also has", "db2"},
		"a replica received them":  {editFact("db2", func(f *cluster.Fact) { f.Server.Replica.Received = errant }), "db2 also has", ""},
		"a replica is busy":        {editFact("db2", func(f *cluster.Fact) { f.Server.BusyReason = "applying" }), "db2 may also have", ""},
		"a replica is unreachable": {withStaleFact("db2"), "db2 may also have", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(diverged("db3", true), tt.other)
			got := PlanRejoin(w, cluster.Request{Node: "db3", Method: cluster.RejoinRewind}, testNow).Refused
			if (got == "") != (tt.refusal == "") || !strings.Contains(got, tt.refusal) {
				t.Errorf("the refusal is %q, want %q", got, tt.refusal)
			}
			var automatic cluster.NodeName
			if next := startAutomaticRejoin(w, testNow).Next; next != nil {
				automatic = next.Rejoin.Node
			}
			if automatic != tt.automatic {
				t.Errorf("%q rejoins automatically, want %q", automatic, tt.automatic)
			}
		})
	}
}
