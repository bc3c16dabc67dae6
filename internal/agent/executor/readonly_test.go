package executor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// failingServer returns the next error from each SetReadOnly call, and nil after the last one.
type failingServer struct {
	db.Server
	stage *fakeHost
	errs  []error
}

func (f *failingServer) Session(context.Context) (db.Session, error) {
	return &failingSession{server: f}, nil
}

type failingSession struct {
	db.Session
	server *failingServer
	closed bool
}

func (s *failingSession) Close() error                                           { s.closed = true; return nil }
func (*failingSession) KillAckWaiters(context.Context) (int, error)              { return 0, nil }
func (*failingSession) DisableScheduledEvents(context.Context) ([]string, error) { return nil, nil }

func (s *failingSession) KillClientSessions(context.Context) (int, error) {
	return 1, s.server.stage.record("end the sessions")
}

func (s *failingSession) SetReadOnly(context.Context, bool, time.Duration) (err error) {
	if f := s.server; len(f.errs) > 0 {
		err, f.errs = f.errs[0], f.errs[1:]
	}
	return err
}

func TestFence_KillsOnlyFormerPrimaryThatStaysWritable(t *testing.T) {
	unknown := errors.New("an unknown error")
	var (
		formerPrimary   = cluster.ServerFact{}
		readOnly        = cluster.ServerFact{ReadOnly: true}
		writableReplica cluster.ServerFact
		justPromoted    cluster.ServerFact // it is not yet detached from its old source
	)
	writableReplica.Replica.Source, justPromoted.Replica.Source = "db2", "db3"
	type outcome struct{ fenced, sessionsEnded, killed bool }
	for name, tt := range map[string]struct {
		server cluster.ServerFact
		errs   []error
		want   outcome
	}{
		"read-only server, unknown error":        {readOnly, []error{unknown}, outcome{}},
		"writable replica, unknown error":        {writableReplica, []error{unknown}, outcome{}},
		"writable replica, lock is not released": {writableReplica, []error{db.ErrLockWait, db.ErrLockWait}, outcome{sessionsEnded: true}},
		"former primary, broken session":         {formerPrimary, []error{db.ErrSessionBroken}, outcome{fenced: true}},
		"former primary, a client holds a lock":  {formerPrimary, []error{db.ErrLockWait}, outcome{fenced: true, sessionsEnded: true}},
		"former primary stays writable":          {formerPrimary, []error{unknown}, outcome{fenced: true, killed: true}},
		"former candidate stays writable":        {justPromoted, []error{unknown}, outcome{fenced: true, killed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{alive: true, running: true}
			h := s.host()
			h.Database = &failingServer{stage: s, errs: tt.errs}
			h.ClusterState = func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
				return cluster.Record{Epoch: 6, Primary: "db2", Previous: "db1"},
					map[cluster.NodeName]cluster.Fact{"db1": {Server: tt.server}}
			}
			done, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
			got := outcome{done.FencedEpoch == 5, slices.Contains(s.calls, "end the sessions"), slices.Contains(s.calls, "kill the server")}
			if got != tt.want || (err == nil) != tt.want.fenced {
				t.Errorf("got %+v and error %v, want %+v", got, err, tt.want)
			}
		})
	}
}

// A step that a fence has cancelled returns after the fence has opened its own session.
func TestCancelledStep_DoesNotCloseDBSessionUsedForFencing(t *testing.T) {
	h := (&fakeHost{}).host()
	h.Database = &failingServer{}
	ctx, cancel := context.WithCancel(t.Context())
	var fenceSession db.Session
	err := h.WithDBSession(ctx, func(db.Session) (err error) {
		cancel()
		h.CloseSession()
		fenceSession, err = h.openSession(t.Context())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := h.WithDBSession(ctx, func(db.Session) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled step got the session of the fence: %v", err)
	}
	if fenceSession.(*failingSession).closed {
		t.Error("the cancelled step closed the session of the fence")
	}
}
