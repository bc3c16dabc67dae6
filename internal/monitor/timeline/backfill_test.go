package timeline

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestBackFill_StringDescribesRecoveredAndLostTransactions(t *testing.T) {
	for want, f := range map[string]BackFill{
		"no transaction in the binary log of db1 was lost": {From: "db1", Reason: cluster.BackFilled, Known: true},
		"1 transaction recovered from the binary log of db1: 0-1-7; no transaction in the binary log of db1 was lost": {
			From: "db1", Reason: cluster.BackFilled, Known: true, Recovered: 1, GTIDs: "0-1-7"},
		"2 transactions recovered from the binary log of db1: 0-1-7..8; possibly lost: 3 transactions of db1: 0-1-9..11; back-fill-incomplete: its time is over": {
			From: "db1", Reason: cluster.BackFillIncomplete, Detail: "its time is over", Known: true, Recovered: 2,
			GTIDs: "0-1-7..8", Missing: 3, MissingGTIDs: "0-1-9..11"},
		"possibly lost: an unknown number of the newest transactions of db1, which no replica had received; back-fill-incomplete: it does not respond": {
			From: "db1", Reason: cluster.BackFillIncomplete, Detail: "it does not respond"},
	} {
		if got := f.String(); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

// The result that the new primary records during the back-fill step must appear in the merged
// switch, both in JSON and in text.
func TestBackFill_ResultAppearsInMergedFailoverTimeline(t *testing.T) {
	at := cluster.Instant(0)
	r := NewRecorder(Options{Node: "db2", Clock: "boot", Now: func() cluster.Instant { at += 1_000_000; return at }})
	r.ObserveClusterRecord(cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"}, 10)
	r.ObserveClusterRecord(cluster.Record{Epoch: 6, Phase: cluster.PhaseElecting, Previous: "db1", Reason: cluster.PrimaryResigned}, 11)
	r.ObserveClusterRecord(cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1",
		Reason: cluster.PrimaryResigned}, 12)
	step := r.BeginStep(StepBackFill, "back-fill db1")
	r.RecordBackFill(BackFill{From: "db1", Reason: cluster.BackFilled, Known: true, Recovered: 2, GTIDs: "0-1-7..8"})
	step.End(OutcomeOK, "")
	r.ObserveClusterRecord(cluster.Record{Epoch: 6, Phase: cluster.PhaseSteady, Primary: "db2", Previous: "db1",
		Reason: cluster.PrimaryResigned}, 13)

	part, _ := r.EpochTimeline(6)
	stored, err := EncodeNodeTimeline(part)
	if err == nil {
		part, err = DecodeNodeTimeline(stored)
	}
	if err != nil {
		t.Fatal(err)
	}
	s, _, ok := mergeNodeTimelines(nil, []NodeTimeline{part})
	if !ok || s.BackFill == nil || s.BackFill.Recovered != 2 {
		t.Fatalf("%+v", s)
	}
	var text strings.Builder
	if err := (TextRenderer{Width: 200}).WriteFullReport(&text, s); err != nil ||
		!strings.Contains(text.String(), "data loss  2 transactions recovered from the binary log of db1: 0-1-7..8; no transaction in the binary log of db1 was lost") {
		t.Errorf("%s%v", &text, err)
	}
}
