package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// lastSession is a server that is told to turn read-only.
type lastSession struct {
	db.Session // nil: whatever else is asked of it is a mistake
	*stage
	running [][]db.Statement // at each look
	logins  int              // at the first one
}

func (s *lastSession) Statements(context.Context) ([]db.Statement, error) {
	if len(s.running) == 0 {
		return nil, s.ask("look")
	}
	now := s.running[0]
	s.running = s.running[1:]
	return now, s.ask("look")
}

func (s *lastSession) SetReadOnly(_ context.Context, on bool, _ time.Duration) error {
	if !on {
		return s.ask("writable")
	}
	if err := s.ask("read-only"); err != nil {
		return errors.Join(db.ErrLockWait, err)
	}
	return nil
}

func (s *lastSession) DisableEvents(context.Context) ([]string, error) { return nil, s.ask("events") }

// Connecting tells of somebody who is about to log in, once.
func (s *lastSession) Connecting(context.Context) (int, error) {
	logins := s.logins
	s.logins = 0
	if logins > 0 {
		return logins, s.ask("log in")
	}
	return 0, nil
}

func (s *lastSession) Interrupt(context.Context, uint64) error { return s.ask("interrupt") }

// TestNothingIsAnsweredThatTheFinalPositionLacks: the order in which the last write comes
// about is what an account that may do everything cannot get around.
func TestNothingIsAnsweredThatTheFinalPositionLacks(t *testing.T) {
	for name, tt := range map[string]struct {
		refused string
		held    bool // by an agent before this one
		running [][]db.Statement
		asked   string
	}{
		"nobody writes": {
			asked: "newcomers wait, log in, events, hold requests, look, read-only, hold all, look, observe"},
		"a statement is answered": {running: [][]db.Statement{{{Thread: 7, User: "app"}}},
			asked: "newcomers wait, log in, events, hold requests, look, look, read-only, hold all, look, observe"},
		"one that may write goes on: it ends": {running: [][]db.Statement{nil, {{Thread: 7, User: "app"}}},
			asked: "newcomers wait, log in, events, hold requests, look, read-only, hold all, look, interrupt, look, observe"},
		"this host's sessions and replicas are left alone": {
			running: [][]db.Statement{nil, {{Thread: 7, User: "app", Local: true}, {Thread: 8}}},
			asked:   "newcomers wait, log in, events, hold requests, look, read-only, hold all, look, observe"},
		"somebody has a lock: clients go on": {refused: "read-only",
			asked: "newcomers wait, log in, events, hold requests, look, read-only, go on, newcomers go on"},
		"nobody can be held: who connects does not wait either": {refused: "hold requests",
			asked: "newcomers wait, log in, events, hold requests, newcomers go on"},
		"others may know a final position": {refused: "read-only", held: true,
			asked: "newcomers wait, log in, events, hold requests, look, read-only"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{fails: map[string]bool{tt.refused: true}}
			h := s.host()
			gate := &stageGate{stage: s, mode: reconcile.GateOpenLeased}
			h.Gate, h.Settings = gate, unhurried
			if tt.held {
				gate.mode = reconcile.GateHeld
			}
			h.Observe = func(context.Context) (cluster.ServerFact, error) {
				return cluster.ServerFact{ReadOnly: true}, s.ask("observe")
			}
			_, err := h.lastWord(t.Context(), &lastSession{stage: s, running: tt.running, logins: 1}, attempt{})
			if got := strings.Join(s.asked, ", "); got != tt.asked || (err != nil) != (tt.refused != "") {
				t.Errorf("asked %q, %v; want %q", got, err, tt.asked)
			}
			want := reconcile.GateHeld
			if tt.refused != "" && !tt.held {
				want = reconcile.GateOpenLeased
			}
			if gate.mode != want {
				t.Errorf("the gate is %s, want %s", gate.mode, want)
			}
		})
	}
}

// TestReadersAreLetInWhereNoClientFromBeforeIsLeft: what he was kept from sending would
// arrive.
func TestReadersAreLetInWhereNoClientFromBeforeIsLeft(t *testing.T) {
	for mode, reset := range map[reconcile.GateMode]bool{reconcile.GateHeld: true, reconcile.GateClosed: true,
		reconcile.GateOpenRead: false} {
		s := &stage{}
		h := s.host()
		h.Gate = &stageGate{stage: s, mode: mode}
		if err := h.admitReaders(t.Context()); err != nil || slices.Contains(s.asked, "reset the clients") != reset {
			t.Errorf("from %s: %v, %v", mode, s.asked, err)
		}
	}
}

func TestWhatADrainWaitsForWhileClientsWrite(t *testing.T) {
	for query, want := range map[string]bool{
		"ALTER TABLE t ADD COLUMN c INT": true, " /* nightly */ optimize table t": true,
		"SELECT SLEEP(100)": false, "INSERT INTO t VALUES (1)": false, "": false, "(SELECT 1)": false,
	} {
		if got := takesLong(db.Statement{Query: query}); got != want {
			t.Errorf("%q takes long: %t, want %t", query, got, want)
		}
	}
	for query, want := range map[string]bool{"DELETE FROM t": true, "CALL work_for_ever()": false, "SELECT 1": false} {
		if got := takesLong(db.Statement{Query: query, Age: time.Minute}); got != want {
			t.Errorf("%q takes long after a minute: %t, want %t", query, got, want)
		}
	}
}

func (s *lastSession) EndRemote(context.Context) (int, error)      { return 1, s.ask("send away") }
func (s *lastSession) ReleaseWaiters(context.Context) (int, error) { return 1, s.ask("release") }

func (s *lastSession) SourceSemiSync(_ context.Context, on bool, _ int) error {
	return s.ask(fmt.Sprintf("wait %t", on))
}

// TestWhoWroteAfterTheRoleHadMovedIsNotToldThatItIsCommitted: switching acknowledgements
// off answers all that wait for one.
func TestWhoWroteAfterTheRoleHadMovedIsNotToldThatItIsCommitted(t *testing.T) {
	for name, tt := range map[string]struct {
		primary cluster.NodeName
		on      bool
		asked   string
	}{
		"another one is primary":                      {"db2", false, "release, send away, wait false"},
		"the primary, and nobody is left to wait for": {"db1", false, "wait false"},
		"commits are to wait":                         {"db2", true, "wait true"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{}
			h := s.host()
			h.Settings = func() cluster.Settings { return cluster.Settings{Acks: 1} }
			h.Situation = func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
				return cluster.Record{Primary: tt.primary}, nil
			}
			if err := h.commitsWait(t.Context(), &lastSession{stage: s}, tt.on, 0); err != nil ||
				strings.Join(s.asked, ", ") != tt.asked {
				t.Errorf("asked %v, %v; want %q", s.asked, err, tt.asked)
			}
		})
	}
}
