// Package bfd implements Bidirectional Forwarding Detection (RFC 5880, 5881) in single-hop
// asynchronous mode, without echo or authentication. It detects within a fraction of a second
// whether a directly connected neighbour is reachable.
//
// The package only reports state changes, and the caller decides what they mean. A session is Up
// only while packets arrive from a neighbour on the same link (TTL 255). On this host, only this
// process sends the session's packets. If the process freezes or the host dies, the packets stop.
// The neighbour then sees the session go down after the detection time, without any action by this
// host.
package bfd

import (
	"errors"
	"time"
)

// Settings are the local timing parameters of a session.
type Settings struct {
	// Interval is the transmit and receive interval while the session is up. If the neighbour
	// requests a longer interval, the longer one applies.
	Interval time.Duration
	// Multiplier is the detection multiplier: the number of consecutive lost packets that brings
	// the session down.
	Multiplier uint8
}

// minIntervalWhileDown is the minimum transmit interval of a session that is not up (RFC 5880,
// section 6.8.3).
const minIntervalWhileDown = time.Second

// farFuture is a duration longer than any session lasts.
const farFuture = 100 * 365 * 24 * time.Hour

// StateChange describes a state transition of a session.
type StateChange struct {
	From, To   State
	Diagnostic Diagnostic
	// PeerAdminDown is true if the neighbour shut the session down administratively. The path may
	// still work (RFC 5882, section 3.2).
	PeerAdminDown bool
}

// Session is the state machine of one BFD session. It is pure: time and jitter are arguments. Its
// fields correspond to the state variables of RFC 5880, section 6.8.1.
type Session struct {
	Settings
	localDiscriminator uint32
	state              State
	diagnostic         Diagnostic

	remoteDiscriminator uint32
	remoteState         State
	remoteMinRx         time.Duration // the neighbour's minimum receive interval
	remoteDesiredTx     time.Duration // the neighbour's desired transmit interval
	remoteMultiplier    uint8         // the neighbour's detection multiplier
	remoteDemandMode    bool

	polling      bool      // The local intervals changed, and the neighbour has not confirmed with Final.
	finalPending bool      // The neighbour sent the Poll flag and waits for a packet with the Final flag.
	sendPending  bool      // our state changed since the last packet was sent
	lastReceived time.Time // time of the last valid packet; zero if none since the last reset
	nextSend     time.Time // when the next periodic packet is due

	changes []StateChange
}

// NewSession returns a session in state Down. The discriminator is this host's ID for the session,
// and must be unique on this host.
func NewSession(s Settings, discriminator uint32, now time.Time) *Session {
	return &Session{Settings: s, localDiscriminator: discriminator, state: Down, remoteState: Down, remoteMinRx: time.Microsecond, nextSend: now}
}

// Receive processes a packet addressed to this session (RFC 5880, section 6.8.6).
func (s *Session) Receive(p Packet, now time.Time) error {
	if p.YourDiscriminator != 0 && p.YourDiscriminator != s.localDiscriminator {
		return errors.New("the BFD packet belongs to another session")
	}
	before := s.txInterval()
	s.remoteDiscriminator, s.remoteState, s.remoteDemandMode = p.MyDiscriminator, p.State, p.Demand
	s.remoteMinRx, s.remoteDesiredTx, s.remoteMultiplier = p.RequiredRx, p.DesiredTx, p.Multiplier
	s.lastReceived = now
	s.finalPending = s.finalPending || p.Poll
	if p.Final {
		s.polling = false
	}
	s.applyRemoteState(p.State)
	if after := s.txInterval(); after < before {
		s.nextSend = minTime(s.nextSend, now.Add(after)) // the neighbour now accepts a shorter interval
	}
	return nil
}

// applyRemoteState runs the state machine of RFC 5880, section 6.2.
func (s *Session) applyRemoteState(remote State) {
	switch {
	case remote == AdminDown:
		if s.state != Down {
			s.setState(Down, NeighborDown, true)
		}
	case s.state == Down && remote == Down:
		s.setState(Init, s.diagnostic, false)
	case s.state == Down && remote == Init, s.state == Init && (remote == Init || remote == Up):
		s.setState(Up, NoDiagnostic, false)
	case s.state == Up && remote == Down:
		s.setState(Down, NeighborDown, false)
	}
}

func (s *Session) setState(to State, reason Diagnostic, peerAdminDown bool) {
	s.changes = append(s.changes, StateChange{From: s.state, To: to, Diagnostic: reason, PeerAdminDown: peerAdminDown})
	// The local transmit interval changes when the BFD session reaches state Up. The neighbour must
	// confirm the change in a Poll sequence.
	s.state, s.diagnostic, s.polling, s.sendPending = to, reason, to == Up, true
}

// DetectionDeadline returns the time at which the session goes down unless another packet arrives.
// It returns false if Step has already handled that timeout, or if no packet has been received yet.
func (s *Session) DetectionDeadline() (time.Time, bool) {
	if s.lastReceived.IsZero() {
		return time.Time{}, false
	}
	return s.lastReceived.Add(time.Duration(s.remoteMultiplier) * max(s.Interval, s.remoteDesiredTx)), true
}

// NextDeadline returns the time at which Step must be called next.
func (s *Session) NextDeadline() time.Time {
	next := s.nextSend
	if !s.isSendingPeriodically() {
		next = s.nextSend.Add(farFuture) // no periodic packets: send only in response to received packets
	}
	if s.sendPending || s.finalPending {
		next = time.Time{}
	}
	if at, ok := s.DetectionDeadline(); ok {
		next = minTime(next, at)
	}
	return next
}

// Step advances the session to now. It returns the packets to send and the state changes since the
// previous call. jitter is a number from 0 to 1.
func (s *Session) Step(now time.Time, jitter float64) (send []Packet, changes []StateChange) {
	if at, ok := s.DetectionDeadline(); ok && !now.Before(at) {
		s.lastReceived, s.remoteDiscriminator, s.remoteDemandMode = time.Time{}, 0, false
		s.remoteState, s.remoteMinRx = Down, time.Microsecond
		if s.state != Down {
			s.setState(Down, DetectionTimeExpired, false)
		}
	}

	if s.finalPending {
		p := s.packet()
		p.Poll, p.Final = false, true
		send, s.finalPending = append(send, p), false
	}

	if due := !now.Before(s.nextSend); s.sendPending || due && s.isSendingPeriodically() {
		send, s.sendPending = append(send, s.packet()), false
		s.nextSend = now.Add(s.jitteredInterval(jitter))
	}
	changes, s.changes = s.changes, nil
	return send, changes
}

// Shutdown ends the session and returns an AdminDown packet, which informs the neighbour that this
// is not a failure.
func (s *Session) Shutdown() Packet {
	s.state, s.diagnostic, s.polling = AdminDown, AdministrativelyDown, false
	return s.packet()
}

func (s *Session) packet() Packet {
	return Packet{Diagnostic: s.diagnostic, State: s.state, Poll: s.polling, Multiplier: s.Multiplier,
		MyDiscriminator: s.localDiscriminator, YourDiscriminator: s.remoteDiscriminator, DesiredTx: s.desiredTxInterval(), RequiredRx: s.Interval}
}

// desiredTxInterval returns our desired transmit interval.
func (s *Session) desiredTxInterval() time.Duration {
	if s.state == Up {
		return s.Interval
	}
	return max(s.Interval, minIntervalWhileDown)
}

// txInterval returns the negotiated transmit interval.
func (s *Session) txInterval() time.Duration { return max(s.desiredTxInterval(), s.remoteMinRx) }

// isSendingPeriodically reports whether the session sends periodic packets (RFC 5880, section
// 6.8.7).
func (s *Session) isSendingPeriodically() bool {
	quiet := s.remoteDemandMode && s.state == Up && s.remoteState == Up && !s.polling
	return s.remoteMinRx > 0 && !quiet
}

// jitteredInterval returns the delay until the next packet. It shortens the transmit interval by up
// to 25%, so that hosts do not send in step with each other. If the detection multiplier is 1, it
// shortens the interval by at least 10%.
func (s *Session) jitteredInterval(jitter float64) time.Duration {
	less := 0.25 * jitter
	if s.Multiplier == 1 {
		less = 0.1 + 0.15*jitter
	}
	return time.Duration(float64(s.txInterval()) * (1 - less))
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
