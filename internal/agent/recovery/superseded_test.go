package recovery

import (
	"log/slog"
	"os"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestRecoveryNotice_FencesExactlyOneOfTwoSeparatedClusters(t *testing.T) {
	side := func(g cluster.Generation, members ...cluster.NodeName) generationNotice {
		return generationNotice{Generation: g, Members: members}
	}
	for name, tc := range map[string]struct{ loser, winner generationNotice }{
		"old cluster":      {side(0, "a1", "a2", "b1"), side(1, "b1")},
		"two recoveries":   {side(1, "b1"), side(2, "a1")},
		"equal generation": {side(2, "a1", "w1"), side(2, "b1", "w2")},
	} {
		if !tc.winner.supersedes(tc.loser, tc.loser.Members[0]) || tc.loser.supersedes(tc.winner, tc.winner.Members[0]) {
			t.Errorf("%s: %+v must supersede %+v, and not the reverse", name, tc.winner, tc.loser)
		}
	}
	if side(1, "b1", "b2").supersedes(side(0, "a1", "b1", "b2"), "b2") {
		t.Error("a survivor that has not restarted yet is superseded by its own recovery")
	}
	if side(1, "b1").supersedes(side(1, "a1", "b1"), "a1") {
		t.Error("a readmitted node is superseded by a delayed notice")
	}
}

// fencingAgent is an Agent that can only be superseded.
type fencingAgent struct {
	Agent
	supersededBy cluster.Generation
}

func (a *fencingAgent) Supersede(g cluster.Generation) { a.supersededBy = g }

func TestFenceAndSaveNotice_FencesNodeAtOnceAndRetriesSavingItsState(t *testing.T) {
	agent := &fencingAgent{}
	o := Options{Config: &config.Config{Cluster: "shop", DataDir: t.TempDir()}, Agent: agent, Log: slog.New(slog.DiscardHandler)}
	m := &Manager{opts: o}
	if err := os.MkdirAll(m.supersededStateFile(), 0o700); err != nil { // a directory makes the write fail
		t.Fatal(err)
	}
	if err := m.fenceAndSaveNotice(generationNotice{Generation: 2}, "b1"); err == nil || agent.supersededBy != 2 {
		t.Fatalf("got the error %v and generation %d, want an error and a fenced node", err, agent.supersededBy)
	}
	if err := os.Remove(m.supersededStateFile()); err != nil {
		t.Fatal(err)
	}
	if err := m.fenceAndSaveNotice(generationNotice{Generation: 2}, "b1"); err != nil {
		t.Fatal(err)
	}
	if restarted, err := New(o); err != nil || restarted.SupersededBy() != 2 {
		t.Errorf("the next agent does not know that it is superseded: %v", err)
	}
}
