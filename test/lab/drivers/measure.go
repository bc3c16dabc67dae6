package drivers

import (
	"strconv"
	"strings"
	"time"
)

// A TimeSpan is the period of one fault, from its injection until it was healed.
type TimeSpan struct{ From, Until time.Duration } // times since the Unix epoch

// A Measurement is what one client observed during one fault.
type Measurement struct {
	// OutageMS is the longest time in milliseconds during which one of the client's workers had no
	// acknowledged write. Ongoing is true if the outage had not ended when the fault was healed.
	OutageMS float64 `json:"away_ms"`
	Ongoing  bool    `json:"open,omitempty"`
	// Errors counts the errors that the program saw, by ErrorLabel.
	Errors map[string]int `json:"errors,omitempty"`
	// DeadConns counts the unusable connections that the driver or pool returned after the fault.
	DeadConns int `json:"dead,omitempty"`
}

// measureClient computes the Measurement of one client from the attempts of its workers.
func measureClient(workers [][]attempt, s TimeSpan) Measurement {
	m := Measurement{Errors: map[string]int{}}
	for _, all := range workers {
		away, open := longestGap(all, s)
		if ms := float64(away.Microseconds()) / 1000; ms > m.OutageMS {
			m.OutageMS, m.Ongoing = ms, open
		}
		for _, a := range all {
			if a.writeFailure == nil || a.end < s.From || a.start > s.Until {
				continue
			}
			m.Errors[ErrorLabel(a.writeFailure.code, a.writeFailure.text)]++
			if !a.writeFailure.whileConnecting && a.start > s.From {
				m.DeadConns++
			}
		}
	}
	return m
}

// longestGap returns the longest time without an acknowledged write that overlaps the span. open is
// true if that gap had not ended by the end of the span.
func longestGap(all []attempt, s TimeSpan) (gap time.Duration, open bool) {
	last := s.From
	for _, a := range all {
		switch {
		case a.writeFailure != nil:
		case a.end <= s.From:
			last = a.end
		case a.end > s.Until:
			// All remaining attempts also end after the span.
			return longerGap(gap, s.Until-last)
		default:
			gap, last = max(gap, a.end-last), a.end
		}
	}
	return longerGap(gap, s.Until-last)
}

// maxNormalPause is how long a healthy worker may have gone without a write when a span ends.
const maxNormalPause = time.Second

// longerGap returns the longer of a finished gap and an ongoing gap. It ignores an ongoing gap of
// at most maxNormalPause.
func longerGap(ended, lasts time.Duration) (gap time.Duration, open bool) {
	if lasts > max(ended, maxNormalPause) {
		return lasts, true
	}
	return ended, false
}

// ErrorLabel returns the name of an error in the result tables. This is the error code of the
// server or of the C client library that the scripting languages share. For other errors, it is a
// short description of what happened to the connection.
func ErrorLabel(code int, text string) string {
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
