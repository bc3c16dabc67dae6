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
	HasInfo    bool
	SegmentsIn uint32 // all received segments
	DataIn     uint32 // received segments with data
	DataOut    uint32
	SinceAckIn uint32 // time since the last received ACK, in milliseconds
}

// ListConnTimers lists the client connections on the database ports, with their timers.
func ListConnTimers(ctx context.Context, scope Scope) (all []ConnTimers, err error) {
	err = forEachClient(ctx, scope, true, func(s diagSocket) {
		w := ConnTimers{Socket: s.Socket, Timer: s.timer, Expires: int64(s.expires)}
		if w.HasInfo = len(s.info) >= infoLen; w.HasInfo {
			at := func(offset int) uint32 { return binary.NativeEndian.Uint32(s.info[offset:]) }
			w.SegmentsIn, w.DataIn, w.DataOut, w.SinceAckIn = at(infoSegmentsIn), at(infoDataIn), at(infoDataOut), at(infoLastAck)
		}
		all = append(all, w)
	})
	if err != nil {
		return nil, fmt.Errorf("list the timers of clients on ports %v: %w", scope.Ports, err)
	}
	return all, nil
}

// forEachClient calls f for each established client connection on the database ports. If info is
// true, each includes its struct tcp_info.
func forEachClient(ctx context.Context, scope Scope, info bool, f func(diagSocket)) error {
	q := diagQuery{states: Established, filter: portFilter(scope.Ports, diagLocal), info: info}
	return dialAndListSockets(ctx, q, func(s diagSocket) {
		if scope.isClient(s) {
			f(s)
		}
	})
}
