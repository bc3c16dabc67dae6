package agent

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func TestWhoeverIsInTheWayOfAPromotionIsEndedAfterTheLimitAndNamed(t *testing.T) {
	backup, reader := db.Client{Thread: 7, User: "backup", Host: "localhost"},
		db.Client{Thread: 8, User: "app", Host: "10.0.0.9:1"}
	sessions := []db.Client{backup, reader}
	var ended []uint64
	var told []string
	c := &clearing{
		log: slog.New(slog.DiscardHandler),
		look: func(_ context.Context, all bool) (db.Obstacles, error) {
			switch {
			case len(sessions) == 0:
				return db.Obstacles{}, nil
			case all:
				return db.Obstacles{Waits: "a lock", Clients: sessions}, nil
			}
			return db.Obstacles{Waits: "a lock", Clients: []db.Client{backup}}, nil
		},
		end: func(_ context.Context, thread uint64) error {
			ended = append(ended, thread)
			return nil
		},
		note: func(_ timeline.Step, _ timeline.Outcome, detail string) { told = append(told, detail) },
	}

	at := func(ms int) cluster.Instant { return cluster.Instant(time.Second + time.Duration(ms)*time.Millisecond) }
	const limit = time.Second
	c.step(t.Context(), at(0), limit)
	c.step(t.Context(), at(900), limit)
	if len(ended) != 0 {
		t.Fatalf("%v were ended before the limit", ended)
	}
	c.step(t.Context(), at(1000), limit)
	if !slices.Equal(ended, []uint64{7}) || len(told) != 1 || told[0] != "ended "+backup.String()+": a lock" {
		t.Fatalf("ended %v, told %q", ended, told)
	}
	sessions = []db.Client{reader}
	c.step(t.Context(), at(1200), limit)
	if !slices.Equal(ended, []uint64{7, 8}) {
		t.Errorf("it was not the backup alone: ended %v", ended)
	}
	sessions = nil
	c.step(t.Context(), at(1400), limit)
	sessions = []db.Client{reader}
	c.step(t.Context(), at(1600), limit)
	if len(ended) != 2 {
		t.Errorf("a new obstacle has its time, too: ended %v", ended)
	}
}

func TestOnlyWhereTheClusterWaitsForThisServerIsAnybodyEnded(t *testing.T) {
	for name, tt := range map[string]struct {
		r    cluster.Record
		own  cluster.Fact
		want bool
	}{
		"it is being promoted": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 4}, true},
		"its term has begun": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 5}, false},
		"another one is being promoted": {cluster.Record{Epoch: 5, Phase: cluster.PhasePromoting, Primary: "db2"},
			cluster.Fact{}, false},
		"an election lacks its promise": {cluster.Record{Epoch: 5, Phase: cluster.PhaseElecting},
			cluster.Fact{Promise: &cluster.Promise{Epoch: 4}}, true},
		"it has promised": {cluster.Record{Epoch: 5, Phase: cluster.PhaseElecting},
			cluster.Fact{Promise: &cluster.Promise{Epoch: 5}}, false},
		"it serves, and a backup locks it": {cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
			cluster.Fact{MarkerAckedEpoch: 4}, false},
	} {
		if got := awaitedHere("db1", tt.r, tt.own); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
