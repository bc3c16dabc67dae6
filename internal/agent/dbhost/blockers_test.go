package dbhost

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

func TestBlockingSessionKiller_KillsBlockingSessionsAfterTimeout(t *testing.T) {
	backup, reader := db.ClientSession{Thread: 7, User: "backup", Host: "localhost"},
		db.ClientSession{Thread: 8, User: "app", Host: "10.0.0.9:1"}
	sessions := []db.ClientSession{backup, reader}
	var killed []uint64
	var reported []string
	c := &blockingSessionKiller{
		log: slog.New(slog.DiscardHandler),
		findBlockers: func(_ context.Context, _ time.Duration, all bool) (db.BlockingSessions, error) {
			switch {
			case len(sessions) == 0:
				return db.BlockingSessions{}, nil
			case all:
				return db.BlockingSessions{WaitingFor: "a lock", Clients: sessions}, nil
			}
			return db.BlockingSessions{WaitingFor: "a lock", Clients: []db.ClientSession{backup}}, nil
		},
		killSession: func(_ context.Context, thread uint64) error {
			killed = append(killed, thread)
			return nil
		},
		recordEvent: func(_ timeline.Step, _ timeline.Outcome, detail string) { reported = append(reported, detail) },
	}

	at := func(ms int) cluster.Instant { return cluster.Instant(time.Second + time.Duration(ms)*time.Millisecond) }
	const limit = time.Second
	c.poll(t.Context(), at(0), limit)
	c.poll(t.Context(), at(900), limit)
	if len(killed) != 0 {
		t.Fatalf("%v were killed before the timeout", killed)
	}
	c.poll(t.Context(), at(1000), limit)
	if !slices.Equal(killed, []uint64{7}) || len(reported) != 1 || reported[0] != "ended "+backup.String()+": a lock" {
		t.Fatalf("killed %v, reported %q", killed, reported)
	}
	sessions = []db.ClientSession{reader}
	c.poll(t.Context(), at(1200), limit)
	if len(killed) != 1 {
		t.Fatalf("the server had no time to proceed after the first kill: killed %v", killed)
	}
	c.poll(t.Context(), at(2000), limit)
	if !slices.Equal(killed, []uint64{7, 8}) {
		t.Errorf("want the remaining session killed too: killed %v", killed)
	}
	sessions = nil
	c.poll(t.Context(), at(2900), limit)
	sessions = []db.ClientSession{reader}
	c.poll(t.Context(), at(3100), limit)
	if len(killed) != 2 {
		t.Errorf("a new blocker must get the full timeout: killed %v", killed)
	}
}
