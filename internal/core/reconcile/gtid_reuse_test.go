package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestFindReusableGTIDs_NeedsEvidenceThatNoServerHasThem(t *testing.T) {
	const own = "22222222-2222-2222-2222-222222222222"
	for name, tt := range map[string]struct {
		edit func(self, other *cluster.Fact)
		want string
	}{
		"rewound":                   {func(_, _ *cluster.Fact) {}, own + ":5-7"},
		"partly reused":             {func(f, _ *cluster.Fact) { f.Server.Executed = mustParseGTID(own + ":1-5") }, own + ":6-7"},
		"held":                      {func(f, _ *cluster.Fact) { f.HoldReason = "unfinished" }, ""},
		"recloned":                  {func(f, _ *cluster.Fact) { f.Server.UUID = "3" + own[1:] }, ""},
		"another server has two":    {func(_, f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID(own + ":1-6") }, own + ":7"},
		"another server is unknown": {func(_, f *cluster.Fact) { f.Server = cluster.ServerFact{} }, ""},
		"another node is outdated":  {func(_, f *cluster.Fact) { f.Epoch-- }, ""},
	} {
		in := replicaInput(editServer(func(s *cluster.ServerFact) {
			s.UUID, s.Executed, s.Replica = own, mustParseGTID(own+":1-4"), cluster.ReplicaFact{Receiver: true}
		}))
		in.Host.ReportedGTIDs = mustParseGTID(own + ":5-7")
		other := cluster.Fact{Epoch: in.Record.Epoch, Server: cluster.ServerFact{State: cluster.ServerUp}}
		tt.edit(&in.LocalFact, &other)
		for _, n := range in.Settings.DataNodesExcept(in.Self) {
			in.Peers[n] = other
		}
		if got := FindReusableGTIDs(in).String(); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestCouldReuseSequenceNumbers_OnlyWhileOwnReportedGTIDsAreAhead(t *testing.T) {
	for reported, want := range map[string]bool{"0-2-99..101": true, "0-2-99..100": false, "0-3-99..101": false} {
		in := replicaInput(editServer(func(s *cluster.ServerFact) { s.ID, s.Executed = 2, mustParseGTID("0-1-100") }))
		in.Host.ReportedGTIDs = mustParseGTID(reported)
		if got := couldReuseSequenceNumbers(in); got != want {
			t.Errorf("%s: got %t", reported, got)
		}
	}
}

func TestCouldReuseSequenceNumbers_WhileBinlogHistoryIsShort(t *testing.T) {
	for executed, want := range map[string]bool{"0-1-60": false, "0-*-50,0-1-100049": true, "0-*-50,0-1-100050": false, "0-*-50,1-*-5,1-1-200000": false} {
		in := replicaInput(editServer(func(s *cluster.ServerFact) { s.Executed = mustParseGTID(executed) }))
		if got := couldReuseSequenceNumbers(in); got != want {
			t.Errorf("%s: got %t", executed, got)
		}
	}
}
