package load

import (
	"cmp"
	"slices"
	"time"
)

// A Gap is a period in which no write was acknowledged.
type Gap struct {
	From    time.Duration `json:"from"` // last acknowledgement before the gap, from the start of the journal
	To      time.Duration `json:"to"`   // first acknowledgement after the gap, or the end of the journal
	Ongoing bool          `json:"open"` // the gap lasted until the end of the journal
}

// Length returns the duration of the outage as a client sees it.
func (g Gap) Length() time.Duration { return g.To - g.From }

// LongestGap returns the longest period without an acknowledgement that ended after begin and
// started before end. A journal without any acknowledgement is one ongoing gap.
func LongestGap(j Journal, begin, end time.Duration) Gap {
	times := make([]time.Duration, 0, len(j.Acks))
	for _, a := range j.Acks {
		times = append(times, a.Acked)
	}
	slices.Sort(times)
	var longest Gap
	from := time.Duration(0)
	consider := func(g Gap) {
		if g.To > begin && g.From < end && g.Length() > longest.Length() {
			longest = g
		}
	}

	for _, t := range times {
		consider(Gap{From: from, To: t})
		from = t
	}
	consider(Gap{From: from, To: j.Length, Ongoing: true})
	return longest
}

// OverlappingAcks returns the writes that one server acknowledged between two writes of another
// server. Such a write was sent after the first of the two was acknowledged, and was acknowledged
// before the second was sent.
//
// This shows that two servers accepted writes at the same time, unless the primary role moved away
// and back. The two writes therefore count only if they are less than minEpoch apart, which is the
// shortest time for which a server can be the primary.
func OverlappingAcks(acks []Ack, minEpoch time.Duration) []Ack {
	byServer := map[uint32]*serverAcks{}
	for _, a := range acks {
		s := byServer[a.Server]
		if s == nil {
			s = new(serverAcks)
			byServer[a.Server] = s
		}
		s.acked = append(s.acked, a.Acked)
		s.sent = append(s.sent, a.Sent)
	}

	for _, s := range byServer {
		slices.Sort(s.acked)
		slices.Sort(s.sent)
	}
	var double []Ack
	for _, a := range acks {
		for server, s := range byServer {
			if server != a.Server && s.surrounds(a, minEpoch) {
				double = append(double, a)
				break
			}
		}
	}

	slices.SortFunc(double, func(a, b Ack) int { return cmp.Compare(a.Acked, b.Acked) })
	return double
}

type serverAcks struct{ acked, sent []time.Duration } // both slices are sorted

// surrounds reports whether this server acknowledged a write before a was sent, and was sent
// another write after a was acknowledged, less than minEpoch apart.
func (s *serverAcks) surrounds(a Ack, minEpoch time.Duration) bool {
	before, _ := slices.BinarySearch(s.acked, a.Sent) // index of the first acknowledgement at or after a.Sent
	after, same := slices.BinarySearch(s.sent, a.Acked)
	for same && after < len(s.sent) && s.sent[after] == a.Acked {
		after++
	}
	if before == 0 || after == len(s.sent) {
		return false
	}
	return s.sent[after]-s.acked[before-1] < minEpoch
}

// LostWrites returns the acknowledged writes that are missing on a server. have maps the ID of each
// stored row to the server that wrote it.
func LostWrites(acks []Ack, have map[uint64]uint32) []Ack {
	var lost []Ack
	for _, a := range acks {
		if server, ok := have[a.ID]; !ok || server != a.Server {
			lost = append(lost, a)
		}
	}
	return lost
}

// ConnectStats summarizes connection attempts.
type ConnectStats struct {
	Total  int                `json:"total"`
	Failed map[ErrorClass]int `json:"failed"` // attempts that were refused or got no response, by class
	// AbortedLogins counts connections that closed before the login completed. A failover or
	// switchover closes them like any other session, but they had not started any work.
	AbortedLogins int           `json:"logins_ended"`
	Slow          int           `json:"slow"` // succeeded after 1 s or more because a SYN was retransmitted
	Worst         time.Duration `json:"worst_ns"`
}

// CountConnects counts the connection attempts that ended after begin. It counts those of the plain
// clients if plain is true, and those of the workers otherwise.
func CountConnects(j Journal, begin time.Duration, plain bool) ConnectStats {
	c := ConnectStats{Failed: map[ErrorClass]int{}}
	for _, k := range j.Connects {
		if k.Plain != plain || k.Began+k.Took < begin {
			continue
		}
		c.Total++
		c.Worst = max(c.Worst, k.Took)
		switch {
		case k.Class == Reset || k.Class == Closed:
			c.AbortedLogins++
		case k.Class != OK:
			c.Failed[k.Class]++
		case k.Took >= time.Second:
			c.Slow++
		}
	}
	return c
}

// CountFailures counts the statements that were not acknowledged, by class.
func CountFailures(j Journal, begin time.Duration) map[ErrorClass]int {
	n := map[ErrorClass]int{}
	for _, f := range j.Failures {
		if f.At >= begin {
			n[f.Class]++
		}
	}
	return n
}

// IdleConnStats summarizes what happened to the idle connections.
type IdleConnStats struct {
	Total     int           `json:"total"`
	SawClose  int           `json:"learned"` // connections whose client saw them close
	LastClose time.Duration `json:"last_ns"` // when the last client saw its connection close, measured from begin
	StillOpen int           `json:"unaware"` // connections that still appeared open when the load stopped
}

// CountIdleConns summarizes the idle connections that were still open at begin.
func CountIdleConns(j Journal, begin time.Duration) IdleConnStats {
	var e IdleConnStats
	for _, i := range j.IdleConns {
		if i.Ended != 0 && i.Ended < begin {
			continue
		}
		e.Total++
		if i.Ended == 0 {
			e.StillOpen++
			continue
		}
		e.SawClose++
		e.LastClose = max(e.LastClose, i.Ended-begin)
	}
	return e
}
