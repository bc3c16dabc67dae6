package executor

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

func TestDrainRetry_RetriesOnceIfSessionHoldsLock(t *testing.T) {
	const sec = time.Second
	for name, tt := range map[string]struct {
		running [][]db.Statement // at each poll before read_only
		want    []time.Duration
	}{
		"idle session holds a lock": {want: []time.Duration{5 * sec}},
		"commits are slow": {running: slices.Repeat([][]db.Statement{{{User: "app", Query: "COMMIT"}}}, 100),
			want: []time.Duration{sec, 2 * sec, 4 * sec}},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{fails: map[string]bool{"read-only": true}}
			h := s.host()
			h.Gate, h.Settings = &fakeGate{fakeHost: s, mode: reconcile.GateOpenLeased}, settingsWithLongMaxBlock
			_, err := h.stopWrites(t.Context(), &drainSession{fakeHost: s, running: tt.running}, stopWritesAttempt{canUndo: true})
			if !errors.Is(err, db.ErrLockWait) {
				t.Fatalf("the attempt ends with %v, want a lock wait", err)
			}
			var schedule drainRetrySchedule
			var pauses []time.Duration
			for range 3 {
				if pause, again := schedule.nextRetry(err, cluster.Settings{DrainTimeout: 10 * sec, HandoffTimeout: 20 * sec}); again {
					pauses = append(pauses, pause)
				}
			}
			if !slices.Equal(pauses, tt.want) {
				t.Errorf("retries after %v, want %v", pauses, tt.want)
			}
		})
	}
}
