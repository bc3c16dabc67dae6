package drivers

import (
	"strconv"
	"strings"
	"time"
)

// A Span is the time of one fault: from when something was broken until it was mended.
type Span struct{ From, Until time.Duration } // since 1970

// A Measurement is what one client lived through in one span.
type Measurement struct {
	// Away is the longest time in which one of its workers had nothing acknowledged, in
	// milliseconds. With Open it had not ended when the fault was mended.
	Away float64 `json:"away_ms"`
	Open bool    `json:"open,omitempty"`
	// Errors are those that the program saw, by what they are called in Label.
	Errors map[string]int `json:"errors,omitempty"`
	// Dead is how many connections were handed out after the fault that led nowhere.
	Dead int `json:"dead,omitempty"`
}

// measure looks at the workers of one client.
func measure(workers [][]attempt, s Span) Measurement {
	m := Measurement{Errors: map[string]int{}}
	for _, all := range workers {
		away, open := longestGap(all, s)
		if ms := float64(away.Microseconds()) / 1000; ms > m.Away {
			m.Away, m.Open = ms, open
		}
		for _, a := range all {
			if a.failure == nil || a.end < s.From || a.start > s.Until {
				continue
			}
			m.Errors[Label(a.failure.code, a.failure.text)]++
			if !a.failure.borrowing && a.start > s.From {
				m.Dead++
			}
		}
	}
	return m
}

// longestGap is the longest time without an acknowledgement that ended in the span, or did
// not end in it.
func longestGap(all []attempt, s Span) (gap time.Duration, open bool) {
	last := s.From
	for _, a := range all {
		switch {
		case a.failure != nil:
		case a.end <= s.From:
			last = a.end
		case a.end > s.Until:
			// Those after it are later still.
			return later(gap, s.Until-last)
		default:
			gap, last = max(gap, a.end-last), a.end
		}
	}
	return later(gap, s.Until-last)
}

// pausing is how long a worker that is well may have written nothing when a span ends.
const pausing = time.Second

// later is the longer of a gap that ended and one that did not.
func later(ended, lasts time.Duration) (gap time.Duration, open bool) {
	if lasts > max(ended, pausing) {
		return lasts, true
	}
	return ended, false
}

// Label is what an error is called in tables: the number of the server or of the C library
// that all drivers below scripts share, or else what happened to the connection.
func Label(code int, text string) string {
	if code >= 1000 {
		return strconv.Itoa(code)
	}
	text = strings.ToLower(text)
	for _, known := range []struct{ part, label string }{
		{"connection reset", "reset"}, {"econnreset", "reset"}, {"broken pipe", "reset"}, {"epipe", "reset"},
		{"connection refused", "refused"}, {"econnrefused", "refused"},
		{"no route to host", "no route"}, {"ehostunreach", "no route"}, {"host is unreachable", "no route"},
		{"unknownhost", "unknown host"}, {"enotfound", "unknown host"}, {"eai_again", "unknown host"},
		{"no such host", "unknown host"}, {"getaddrinfo", "unknown host"},
		{"timed out", "timeout"}, {"timeout", "timeout"}, {"deadline exceeded", "timeout"},
		{"read-only", "1290"}, {"subquery returns more than 1 row", "1242"},
		{"connection_lost", "closed"}, {"closed", "closed"}, {"eof", "closed"}, {"can not read response", "closed"},
		{"unexpected end of stream", "closed"}, {"gone away", "2006"}, {"lost connection", "2013"},
		{"bad connection", "closed"}, {"invalid connection", "closed"}, {"communications link failure", "closed"},
	} {
		if strings.Contains(text, known.part) {
			return known.label
		}
	}
	return "other"
}
