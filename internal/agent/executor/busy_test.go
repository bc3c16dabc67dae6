package executor

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// fakeProgress reports progress until the server has fewer than left errors remaining.
type fakeProgress struct {
	server *failingServer
	left   int
}

func (fakeProgress) Watch() func()     { return func() {} }
func (p fakeProgress) IsBusy() bool    { return len(p.server.errs) >= p.left }
func (p fakeProgress) IsStalled() bool { return !p.IsBusy() }

type gateThatCannotCut struct{ Gate }

func (gateThatCannotCut) BlockReplicas(context.Context, ...cluster.NodeName) error { return ErrNoGate }

func TestFence_WaitsForBusyServer(t *testing.T) {
	locked := slices.Repeat([]error{db.ErrLockWait}, 10)
	type outcome struct{ peersCut, killed bool }
	for name, tt := range map[string]struct {
		errs                  []error
		stallsAt              int
		writeTimedOut, noGate bool
		want                  outcome
	}{
		"a rollback ends":                   {errs: locked, want: outcome{peersCut: true}},
		"a large commit holds up the probe": {errs: locked, writeTimedOut: true, want: outcome{peersCut: true}},
		"a rollback stalls":                 {errs: locked, stallsAt: 5, want: outcome{peersCut: true, killed: true}},
		"there is no gate":                  {errs: locked, noGate: true, want: outcome{killed: true}},
		"read_only is refused":              {errs: []error{errors.New("access denied")}, want: outcome{killed: true}},
		"the server is idle":                {},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{alive: true, running: true}
			h, server := s.host(), &failingServer{stage: s, errs: tt.errs}
			h.Database, h.Progress = server, fakeProgress{server, tt.stallsAt}
			h.WriteTimedOut = func() bool { return tt.writeTimedOut }
			h.Settings = func() cluster.Settings { return cluster.Settings{Nodes: []cluster.Node{{Name: "db1"}, {Name: "w1"}}} }
			if tt.noGate {
				h.Gate = gateThatCannotCut{h.Gate}
			}
			done, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
			if err != nil || done.FencedEpoch != 5 {
				t.Fatalf("fenced %d: %v", done.FencedEpoch, err)
			}
			got := outcome{slices.Equal(done.Gate.BlockedReplicas, []cluster.NodeName{"w1"}), slices.Contains(s.calls, "kill the server")}
			if got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
