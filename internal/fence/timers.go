package fence

import (
	"context"
	"encoding/binary"
	"fmt"
)

// TCPTimer identifies the kernel timer that is running for a connection.
type TCPTimer uint8

// The timers that the kernel reports (idiag_timer of struct inet_diag_msg).
const (
	NoTimer             TCPTimer = 0
	RetransmissionTimer TCPTimer = 1 // sent data is not acknowledged yet
	KeepaliveTimer      TCPTimer = 2
)

// ConnTimers holds the kernel's timer and counters for one connection.
type ConnTimers struct {
	Socket
	Timer   TCPTimer
	Expires int64 // time until the timer fires, in milliseconds
	// The counters come from struct tcp_info. HasInfo is false if the kernel does not report them.
	HasInfo         bool
	SegmentsIn      uint32 // all received segments
	DataSegmentsIn  uint32 // received segments with data
	DataSegmentsOut uint32
	SinceLastAckMs  uint32 // time since the last received ACK, in milliseconds
}

// ListConnTimers lists the client connections on the database ports, with their timers.
func ListConnTimers(ctx context.Context, scope TrafficScope) (all []ConnTimers, err error) {
	err = forEachClientConn(ctx, scope, true, func(s diagSocket) {
		w := ConnTimers{Socket: s.Socket, Timer: s.timer, Expires: int64(s.timerExpiresMs)}
		if w.HasInfo = len(s.tcpInfo) >= tcpInfoMinLen; w.HasInfo {
			at := func(offset int) uint32 { return binary.NativeEndian.Uint32(s.tcpInfo[offset:]) }
			w.SegmentsIn, w.DataSegmentsIn, w.DataSegmentsOut, w.SinceLastAckMs = at(tcpInfoSegmentsInOffset), at(tcpInfoDataInOffset), at(tcpInfoDataOutOffset), at(tcpInfoLastAckOffset)
		}
		all = append(all, w)
	})
	if err != nil {
		return nil, fmt.Errorf("list the TCP timers of clients on ports %v: %w", scope.Ports, err)
	}
	return all, nil
}

// forEachClientConn calls f for each established client connection on the database ports. If
// includeTCPInfo is true, each connection includes its struct tcp_info.
func forEachClientConn(ctx context.Context, scope TrafficScope, includeTCPInfo bool, f func(diagSocket)) error {
	q := diagQuery{states: Established, filter: portFilter(scope.Ports, diagLocal), includeTCPInfo: includeTCPInfo}
	return dialAndListSockets(ctx, q, func(s diagSocket) {
		if scope.isClient(s) {
			f(s)
		}
	})
}
