package bfd

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// testSession is a session with a fake clock and a scripted neighbour.
type testSession struct {
	*Session
	t   *testing.T
	now time.Time
}

func newTestSession(t *testing.T) *testSession {
	now := time.Unix(1000, 0)
	return &testSession{NewSession(Settings{50 * time.Millisecond, 3}, 7, now), t, now}
}

// receiveFromPeer delivers a packet from the neighbour, which uses the same intervals as we do.
func (s *testSession) receiveFromPeer(state State, change ...func(*Packet)) {
	s.t.Helper()
	p := Packet{State: state, Multiplier: 3, MyDiscriminator: 9, YourDiscriminator: 7, DesiredTx: 50 * time.Millisecond,
		RequiredRx: 50 * time.Millisecond}
	for _, f := range change {
		f(&p)
	}
	if err := s.Receive(p, s.now); err != nil {
		s.t.Fatal(err)
	}
}

// step advances the fake clock by d and calls Step.
func (s *testSession) step(d time.Duration) ([]Packet, []StateChange) {
	s.now = s.now.Add(d)
	return s.Step(s.now, 0)
}

func (s *testSession) expectState(want State, reason Diagnostic) {
	s.t.Helper()
	if s.state != want || s.diagnostic != reason {
		s.t.Errorf("session is %s (%s), want %s (%s)", s.state, s.diagnostic, want, reason)
	}
}

// newUpSession returns a session that is Up and has no pending packets or changes.
func newUpSession(t *testing.T) *testSession {
	s := newTestSession(t)
	s.receiveFromPeer(Down, func(p *Packet) { p.YourDiscriminator = 0 })
	s.step(0)
	s.receiveFromPeer(Init)
	s.step(0)
	s.receiveFromPeer(Up, func(p *Packet) { p.Final = true })
	s.step(0)
	s.expectState(Up, NoDiagnostic)
	return s
}

func TestSession_ComesUpAfterThreeWayHandshake(t *testing.T) {
	s := newTestSession(t)
	sent, _ := s.step(0)
	if want := []Packet{{State: Down, Multiplier: 3, MyDiscriminator: 7, DesiredTx: time.Second,
		RequiredRx: 50 * time.Millisecond}}; !cmp.Equal(sent, want) {
		t.Errorf("unexpected first packet: %s", cmp.Diff(want, sent))
	}
	if next := s.NextDeadline(); !next.Equal(s.now.Add(time.Second)) {
		t.Errorf("transmit interval while down is %s, want 1s", next.Sub(s.now))
	}
	s.receiveFromPeer(Down, func(p *Packet) { p.YourDiscriminator = 0 })
	sent, changes := s.step(time.Millisecond)
	if len(sent) != 1 || sent[0].State != Init || sent[0].YourDiscriminator != 9 {
		t.Errorf("want an immediate Init packet after the neighbour's first packet, got %+v", sent)
	}
	if want := []StateChange{{From: Down, To: Init}}; !cmp.Equal(changes, want) {
		t.Error(cmp.Diff(want, changes))
	}
	s.receiveFromPeer(Init, func(p *Packet) { p.Poll = true })
	sent, changes = s.step(time.Millisecond)
	if len(sent) != 2 || !sent[0].Final || sent[0].Poll || sent[1].State != Up || !sent[1].Poll || sent[1].Final ||
		sent[1].DesiredTx != 50*time.Millisecond {
		t.Errorf("want a Final packet and then an Up packet with Poll, got %+v", sent)
	}
	if want := []StateChange{{From: Init, To: Up}}; !cmp.Equal(changes, want) {
		t.Error(cmp.Diff(want, changes))
	}
	if sent, _ = s.step(50 * time.Millisecond); len(sent) != 1 || !sent[0].Poll {
		t.Errorf("want Poll until Final arrives, got %+v", sent)
	}
	s.receiveFromPeer(Up, func(p *Packet) { p.Final = true })
	if sent, _ = s.step(50 * time.Millisecond); len(sent) != 1 || sent[0].Poll {
		t.Errorf("want no Poll after Final, got %+v", sent)
	}
}

func TestSession_GoesDownAfterDetectionTime(t *testing.T) {
	s := newUpSession(t)
	if _, changes := s.step(149 * time.Millisecond); len(changes) > 0 {
		t.Errorf("the state changed before the detection time: %+v", changes)
	}
	sent, changes := s.step(time.Millisecond)
	if want := []StateChange{{From: Up, To: Down, Diagnostic: DetectionTimeExpired}}; !cmp.Equal(changes, want) {
		t.Error(cmp.Diff(want, changes))
	}
	if len(sent) != 1 || sent[0].State != Down || sent[0].Diagnostic != DetectionTimeExpired ||
		sent[0].DesiredTx != time.Second || sent[0].YourDiscriminator != 0 {
		t.Errorf("want an immediate Down packet without the neighbour's discriminator, got %+v", sent)
	}
	if _, changes := s.step(time.Hour); len(changes) > 0 {
		t.Errorf("Down was reported more than once: %+v", changes)
	}
}

func TestSession_NegotiatesSlowerInterval(t *testing.T) {
	s := newUpSession(t)
	slower := func(p *Packet) {
		p.DesiredTx, p.RequiredRx, p.Multiplier = 300*time.Millisecond, 200*time.Millisecond, 5
	}
	s.receiveFromPeer(Up, slower)
	s.step(50 * time.Millisecond)
	if next := s.NextDeadline(); !next.Equal(s.now.Add(200 * time.Millisecond)) {
		t.Errorf("transmit interval is %s, want the neighbour's 200 ms", next.Sub(s.now))
	}
	at, _ := s.DetectionDeadline()
	if want := s.now.Add(-50 * time.Millisecond).Add(5 * 300 * time.Millisecond); !at.Equal(want) {
		t.Errorf("detection deadline for 5 x 300 ms is %s, want %s", at, want)
	}
	s.receiveFromPeer(Up)
	if next := s.NextDeadline(); next.After(s.now.Add(50 * time.Millisecond)) {
		t.Errorf("the shorter interval did not apply immediately: next packet after %s", next.Sub(s.now))
	}
	s.receiveFromPeer(Up, func(p *Packet) { p.RequiredRx = 0 })
	if sent, _ := s.step(100 * time.Millisecond); len(sent) > 0 {
		t.Errorf("sent %+v to a neighbour whose receive interval is 0", sent)
	}
}

func TestSession_ReactsToRemoteState(t *testing.T) {
	for name, tt := range map[string]struct {
		state       State
		want        State
		wantChanges []StateChange
	}{
		"remote state Up":   {Up, Up, nil},
		"remote state Init": {Init, Up, nil},
		"remote state Down": {Down, Down, []StateChange{{From: Up, To: Down, Diagnostic: NeighborDown}}},
		"remote state AdminDown": {AdminDown, Down,
			[]StateChange{{From: Up, To: Down, Diagnostic: NeighborDown, PeerAdminDown: true}}},
	} {
		s := newUpSession(t)
		s.receiveFromPeer(tt.state)
		if _, changes := s.step(0); s.state != tt.want || !cmp.Equal(changes, tt.wantChanges) {
			t.Errorf("%s: it is %s, %s", name, s.state, cmp.Diff(tt.wantChanges, changes))
		}
	}

	s := newUpSession(t)
	if err := s.Receive(Packet{State: Down, MyDiscriminator: 9, YourDiscriminator: 8, Multiplier: 3}, s.now); err == nil || s.state != Up {
		t.Errorf("packet for another session: error %v, state %s", err, s.state)
	}
}

func TestSession_RecoversAfterNeighbourRestart(t *testing.T) {
	s := newUpSession(t)
	s.receiveFromPeer(Down, func(p *Packet) { p.MyDiscriminator, p.YourDiscriminator = 10, 0 })
	s.expectState(Down, NeighborDown)
	s.receiveFromPeer(Down, func(p *Packet) { p.MyDiscriminator, p.YourDiscriminator = 10, 0 })
	s.receiveFromPeer(Up, func(p *Packet) { p.MyDiscriminator = 10 })
	s.expectState(Up, NoDiagnostic)
	_, changes := s.step(0)
	if want := []StateChange{{From: Up, To: Down, Diagnostic: NeighborDown}, {From: Down, To: Init, Diagnostic: NeighborDown},
		{From: Init, To: Up}}; !cmp.Equal(changes, want) {
		t.Errorf("state changes are missing: %s", cmp.Diff(want, changes))
	}
}

func TestSession_AppliesTransmitJitter(t *testing.T) {
	s := newUpSession(t)
	for jitter, want := range map[float64]time.Duration{0: 50 * time.Millisecond, 1: 37500 * time.Microsecond} {
		s.now = s.now.Add(50 * time.Millisecond)
		s.receiveFromPeer(Up)
		s.Step(s.now, jitter)
		if got := s.NextDeadline().Sub(s.now); got != want {
			t.Errorf("jitter %g: %s, want %s", jitter, got, want)
		}
	}

	s.Multiplier = 1
	s.now = s.now.Add(50 * time.Millisecond)
	s.receiveFromPeer(Up)
	s.Step(s.now, 0)
	if got := s.NextDeadline().Sub(s.now); got != 45*time.Millisecond {
		t.Errorf("interval with multiplier 1 is %s, want 45ms", got)
	}
}

func TestSession_DemandModeStopsPeriodicPackets(t *testing.T) {
	s := newUpSession(t)
	s.receiveFromPeer(Up, func(p *Packet) { p.Demand = true })
	if sent, _ := s.step(100 * time.Millisecond); len(sent) > 0 {
		t.Errorf("sent %+v in demand mode", sent)
	}
	s.receiveFromPeer(Up, func(p *Packet) { p.Demand, p.Poll = true, true })
	if sent, _ := s.step(0); len(sent) != 1 || !sent[0].Final {
		t.Errorf("want a Final packet in response to Poll, got %+v", sent)
	}
}

func TestSession_ShutdownSendsAdminDown(t *testing.T) {
	if p := newUpSession(t).Shutdown(); p.State != AdminDown || p.Diagnostic != AdministrativelyDown {
		t.Errorf("unexpected shutdown packet %+v", p)
	}
}
