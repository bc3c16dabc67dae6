package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func hasChannel(n cluster.NodeName, name string, running bool) worldOption {
	return editFact(n, func(f *cluster.Fact) {
		f.Server.Channels = []cluster.Channel{{Name: name, Source: "legacy:3306", Running: running}}
	})
}

func TestSwitchover_RefusedIfPrimaryRunsExternalChannel(t *testing.T) {
	for name, tt := range map[string]struct {
		channel worldOption
		want    string // expected in the refusal
	}{
		"running on the primary":   {hasChannel("db1", "it's", true), "STOP SLAVE 'it''s'"},
		"stopped on the primary":   {hasChannel("db1", "feed", false), ""},
		"stopped, but the default": {hasChannel("db1", "", false), "RESET SLAVE '' ALL"},
		"stopped on the candidate": {hasChannel("db2", "feed", false), ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(newWorld(tt.channel, withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db2"})), testNow)
			if (out.Next == nil) != (tt.want != "") || !strings.Contains(out.Detail, tt.want) {
				t.Errorf("got %s (%s), want %q", out.Why, out.Detail, tt.want)
			}
		})
	}
}

func TestAutomaticRewind_SkippedWhenUnsafe(t *testing.T) {
	diverged := func(lost cluster.ErrantSummary) worldOption {
		return func(w *World) {
			w.Settings.Rejoin.Unacknowledged = cluster.RejoinRewind
			w.Settings.Nodes[1].NeverPromote = true // db3 is the last candidate
			lost.ReportPath, lost.Undoable = "report.txt", true
			editFact("db3", func(f *cluster.Fact) {
				f.Server.ID, f.Errant, f.HoldReason, f.ErrantReport = 3, mustParseGTID("0-3-101..101"), "errant", lost
				f.Server.Executed = f.Server.Executed.Union(f.Errant)
			})(w)
		}
	}
	for name, tt := range map[string]struct {
		world World
		want  bool
	}{
		"unacknowledged":                    {newWorld(diverged(cluster.ErrantSummary{Unacknowledged: true})), true},
		"unacknowledged, with a channel":    {newWorld(diverged(cluster.ErrantSummary{Unacknowledged: true}), hasChannel("db3", "feed", false)), false},
		"written on the last candidate":     {newWorld(diverged(cluster.ErrantSummary{WrittenAsReplica: true})), true},
		"written when it was the primary":   {newWorld(diverged(cluster.ErrantSummary{})), false},
		"acknowledged by a foreign replica": {newWorld(diverged(cluster.ErrantSummary{ForeignAcks: true})), false},
	} {
		t.Run(name, func(t *testing.T) {
			if out := startAutomaticRejoin(tt.world, testNow); (out.Next != nil) != tt.want {
				t.Errorf("got %q (%s), want a rewind: %t", out.Why, out.Detail, tt.want)
			}
		})
	}
}
