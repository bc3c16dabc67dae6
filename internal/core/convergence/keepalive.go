package convergence

import (
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ConnCounters holds the kernel's TCP counters for one client connection.
type ConnCounters struct {
	Client     netip.AddrPort
	SegmentsIn uint32 // all received segments
	DataIn     uint32 // number of received (DataIn) and sent (DataOut) segments with data
	DataOut    uint32
	// AckAge is the time since the kernel last accepted an acknowledgement.
	AckAge time.Duration
}

// KeepaliveDetector detects which clients send TCP keepalive probes, from periodic samples of their
// connections' counters. A client's probe carries no data and acknowledges nothing new. So the
// kernel counts a received segment but accepts no acknowledgement. In contrast, the kernel accepts
// a client's response to the server's own probe as an acknowledgement. The detector uses this
// difference to tell probes from responses.
//
// The zero value is ready to use. The detector tracks at most maxTrackedConns connections and
// ignores the rest.
type KeepaliveDetector struct {
	firstSampleAt, lastSampleAt cluster.Instant
	conns                       map[netip.AddrPort]trackedConn
	stats                       KeepaliveStats
}

type trackedConn struct {
	ConnCounters
	countedAsIdle, countedAsProbed bool            // whether the statistics already include this connection
	probedAt                       cluster.Instant // time of the last probe; 0 if none was seen
}

// maxTrackedConns is the maximum number of connections that a KeepaliveDetector tracks.
const maxTrackedConns = 2000

// ackAgeTolerance is the allowed difference between the kernel's timestamps and the sample times.
const ackAgeTolerance = 100 * time.Millisecond

// Observe records the counters of all connections at now.
func (p *KeepaliveDetector) Observe(now cluster.Instant, all []ConnCounters) {
	if p.lastSampleAt == 0 {
		p.firstSampleAt = now
	}
	next := make(map[netip.AddrPort]trackedConn, min(len(all), maxTrackedConns))
	for _, c := range all {
		if len(next) >= maxTrackedConns {
			break
		}
		h := trackedConn{ConnCounters: c}
		if before, known := p.conns[c.Client]; known && p.lastSampleAt != 0 {
			h = p.classifyTraffic(before, c, now)
		}
		next[c.Client] = h
	}
	p.conns, p.lastSampleAt = next, now
}

// classifyTraffic determines whether one connection carried data, was idle, or received a keepalive
// probe since the previous sample. It updates the statistics and returns the connection's new
// state.
func (p *KeepaliveDetector) classifyTraffic(before trackedConn, c ConnCounters, now cluster.Instant) trackedConn {
	h := before
	h.ConnCounters = c
	if c.DataIn != before.DataIn || c.DataOut != before.DataOut || c.SegmentsIn < before.SegmentsIn {
		h.probedAt = 0 // the connection carried data, or a new connection reuses the client's port
		return h
	}
	if !h.countedAsIdle {
		h.countedAsIdle = true
		p.stats.Idle++
	}
	if c.SegmentsIn == before.SegmentsIn || c.AckAge <= now.Sub(p.lastSampleAt)+ackAgeTolerance {
		return h
	}
	if !h.countedAsProbed {
		h.countedAsProbed = true
		p.stats.Probed++
	}
	if h.probedAt != 0 {
		p.stats.IntervalMillis = max(p.stats.IntervalMillis, now.Sub(h.probedAt).Milliseconds())
	}
	h.probedAt = now
	return h
}

// Stats returns the collected statistics, or nil before the second sample.
func (p *KeepaliveDetector) Stats() *KeepaliveStats {
	if p.lastSampleAt <= p.firstSampleAt {
		return nil
	}
	h := p.stats
	h.PeriodMillis = p.lastSampleAt.Sub(p.firstSampleAt).Milliseconds()
	return &h
}

// ConnTimer describes the kernel timer that runs for one client connection.
type ConnTimer struct {
	KeepaliveRunning, OtherTimerRunning bool  // which kind of timer is running
	Expires                             int64 // time until the keepalive timer expires, in milliseconds
}

// SummarizeTCPTimers counts the client connections by the kind of timer that runs for them.
func SummarizeTCPTimers(timers []ConnTimer) ClientConnections {
	c := ClientConnections{Connections: len(timers)}
	for _, w := range timers {
		switch {
		case w.KeepaliveRunning:
			c.WithKeepalive++
			c.Longest = max(c.Longest, w.Expires)
		case w.OtherTimerRunning:
			c.WithOtherTimer++
		default:
			c.WithoutTimer++
		}
	}
	return c
}
