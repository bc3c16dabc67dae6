package agent

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestPrimaryAnnouncer_NotifiesEachPeerOnce(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		type sentMessage struct {
			to cluster.NodeName
			primaryAnnouncement
		}
		sent := make(chan sentMessage, 100)
		w := &primaryAnnouncer{self: "db2", peers: []cluster.NodeName{"db1", "db3"}, timeout: time.Second, log: slog.New(slog.DiscardHandler),
			send: func(_ context.Context, n cluster.NodeName, s primaryAnnouncement) error {
				sent <- sentMessage{n, s}
				return errors.New("send errors are ignored")
			}}
		expectNone := func(when string) {
			t.Helper()
			synctest.Wait() // wait until all sends have finished
			if len(sent) > 0 {
				t.Errorf("%s: sent %v", when, <-sent)
			}
		}
		expect := func(s primaryAnnouncement) {
			t.Helper()
			got := []sentMessage{<-sent, <-sent}
			if got[0].primaryAnnouncement != s || got[1].primaryAnnouncement != s || got[0].to == got[1].to {
				t.Fatalf("sent %v, want %v to both peers", got, s)
			}
		}
		now := cluster.Instant(0).Add(time.Second)
		in := reconcile.Input{Self: "db2", Now: now, Lease: lease.Lease{Epoch: 6, ExpiresAt: now.Add(time.Second)},
			Record: cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"},
			Host:   reconcile.Host{Gate: reconcile.GateOpenLeased}}
		in.LocalFact.Server.ReadOnly = true // the server is not writable yet
		shut := in
		shut.Host.Gate = reconcile.GateClosed

		w.OnTick(t.Context(), nil, node.TickResult{Input: shut})
		expect(primaryAnnouncement{Epoch: 6})
		w.OnTick(t.Context(), nil, node.TickResult{Input: shut})
		expectNone("the gate is not open yet")
		w.OnTick(t.Context(), nil, node.TickResult{Input: in})
		expect(primaryAnnouncement{Epoch: 6, Open: true})
		w.OnTick(t.Context(), nil, node.TickResult{Input: in})
		w.OnTick(t.Context(), nil, node.TickResult{Input: shut})
		expectNone("an announcement is not repeated or retracted")
		next := in
		next.Record.Epoch, next.Lease.Epoch = 8, 8
		w.OnTick(t.Context(), nil, node.TickResult{Input: next})
		expect(primaryAnnouncement{Epoch: 8, Open: true})

		for name, other := range map[string]func(*reconcile.Input){
			"another node's epoch": func(in *reconcile.Input) { in.Record.Epoch, in.Record.Primary = 9, "db3" },
			"steady phase":         func(in *reconcile.Input) { in.Record.Epoch, in.Record.Phase = 9, cluster.PhaseSteady },
			"handoff phase":        func(in *reconcile.Input) { in.Record.Epoch, in.Record.Phase = 9, cluster.PhaseHandoff },
			"already announced":    func(*reconcile.Input) {},
		} {
			in := next
			other(&in)
			w.OnTick(t.Context(), nil, node.TickResult{Input: in})
			expectNone(name)
		}
	})
}

func TestPrimaryAnnouncement_ReceiverKeepsLatestEpoch(t *testing.T) {
	events := make(chan loopEvent, 10)
	db1 := &environment{events: events}
	link := newLinkedPeer(t, func(l *peer.Link) { db1.registerAnnouncementHandler(l) })
	l := &mainLoop{node: node.Node{Identity: node.Identity{Self: "db1"}, Cache: node.NewClusterCache()}}
	announce := func(s primaryAnnouncement) {
		t.Helper()
		var none struct{}
		if err := link.Call(t.Context(), "db1", announcementPath, s, &none); err != nil {
			t.Fatal(err)
		}
	}

	announce(primaryAnnouncement{Epoch: 6})
	if len(events) != 0 {
		t.Error("an announcement with a closed gate caused an event")
	}
	for _, tt := range []struct {
		epoch cluster.Epoch
		want  decide.PrimaryAnnouncement
	}{
		{6, decide.PrimaryAnnouncement{Primary: "db2", Epoch: 6}},
		{5, decide.PrimaryAnnouncement{Primary: "db2", Epoch: 6}}, // a delayed message of an older epoch
		{8, decide.PrimaryAnnouncement{Primary: "db2", Epoch: 8}},
	} {
		announce(primaryAnnouncement{Epoch: tt.epoch, Open: true})
		(<-events)(l)
		if l.node.Cache.Announcement != tt.want {
			t.Errorf("epoch %d: the announcement is %v, want %v", tt.epoch, l.node.Cache.Announcement, tt.want)
		}
	}
}
