package binlogfetch

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

type exitingProcess struct{}

func (exitingProcess) Alive() bool     { return false }
func (exitingProcess) HasExited() bool { return false }

func TestSender_ReadsLogOfExitingServerOnlyBehindFence(t *testing.T) {
	record := cluster.Record{Epoch: 6, Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}, {Epoch: 6, Primary: "db2"}}}
	for _, tt := range []struct {
		gate   string
		fenced cluster.Epoch
		want   bool
	}{{"closed", 5, true}, {"closed", 4, false}, {"missing", 5, false}} {
		k := &Sender{Process: exitingProcess{}, ClusterRecord: func() cluster.Record { return record }, LocalFact: func() cluster.Fact {
			return cluster.Fact{Node: "db1", Gate: tt.gate, FencedEpoch: tt.fenced, Server: cluster.ServerFact{State: cluster.ServerExiting}}
		}}
		if got := k.isLogFinal(); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestReceiver_GivesRespondingAgentTheConfiguredTime(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		slow := pipeFromSender(func(_ context.Context, _ cluster.NodeName, q Request, w io.Writer) error {
			<-time.After(q.Limit - time.Second)
			_, err := io.WriteString(w, "log")
			return err
		})
		stream, err := newCandidateReceiver(nil, slow, time.Minute, time.Second).requestLogTail(t.Context(), "db1", Request{Limit: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		if got, err := io.ReadAll(stream); err != nil || string(got) != "log" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
