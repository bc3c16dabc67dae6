package drivers

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// acked are acknowledged writes that took 1 ms each and ended at these times, in ms.
func acked(at ...int) (all []attempt) {
	for _, end := range at {
		all = append(all, attempt{start: ms(end - 1), end: ms(end)})
	}
	return all
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func TestHowLongAClientIsAway(t *testing.T) {
	span := Span{From: ms(1000), Until: ms(9000)}
	steady := []int{8100, 8200, 8300, 8400, 8500, 8600, 8700, 8800, 8900}
	for name, tt := range map[string]struct {
		workers [][]attempt
		away    float64
		open    bool
	}{
		"from its last write before the fault on": {[][]attempt{acked(append([]int{900, 990, 8000}, steady...)...)}, 7010, false},
		"the worker that takes the longest counts": {[][]attempt{acked(append([]int{990, 4500, 8000}, steady...)...),
			acked(append([]int{990, 7000}, steady...)...)}, 6010, false},
		"nothing any more":            {[][]attempt{acked(900, 990, 2000)}, 7000, true},
		"back after it was mended":    {[][]attempt{acked(900, 990, 9500)}, 8010, true},
		"never wrote":                 {[][]attempt{nil}, 8000, true},
		"a longer pause before it":    {[][]attempt{acked(append([]int{100, 990, 1500, 8000}, steady...)...)}, 6500, false},
		"a write that was in the air": {[][]attempt{acked(append([]int{990, 1100, 4000, 8000}, steady...)...)}, 4000, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := measure(tt.workers, span)
			if m.Away != tt.away || m.Open != tt.open {
				t.Errorf("away for %v ms, open %t; want %v, %t", m.Away, m.Open, tt.away, tt.open)
			}
		})
	}
}

func TestErrorsOfAFaultAreCounted(t *testing.T) {
	failed := func(start, end int, borrowing bool, code int, text string) attempt {
		return attempt{start: ms(start), end: ms(end), failure: &failure{borrowing, code, text}}
	}
	m := measure([][]attempt{{
		failed(100, 200, false, 2013, ""),                    // before the fault
		failed(990, 1100, false, 2013, "Lost connection"),    // was under way
		failed(1200, 1201, false, 1290, "--read-only"),       // handed out after it
		failed(1300, 1301, true, 0, "Connection refused"),    // none was handed out
		failed(1400, 1401, false, 0, "read: EOF"),            // handed out after it
		failed(9100, 9200, false, 0, "Connection was reset"), // after it was mended
	}}, Span{From: ms(1000), Until: ms(9000)})
	want := map[string]int{"2013": 1, "1290": 1, "refused": 1, "closed": 1}
	if !maps.Equal(m.Errors, want) || m.Dead != 2 {
		t.Errorf("errors %v, %d dead connections; want %v and 2", m.Errors, m.Dead, want)
	}
}

func TestErrorsHaveOneNameInAllLanguages(t *testing.T) {
	for text, want := range map[string]string{
		"CommunicationsException: Communications link failure\n\nThe last packet …; java.net.SocketException: Connection reset": "reset",
		"ECONNRESET: read ECONNRESET": "reset", "write tcp 10.0.0.1:5: write: broken pipe": "reset",
		"dial tcp 10.77.0.50:3306: connect: connection refused": "refused", "ECONNREFUSED: connect": "refused",
		"HikariPool-1 - Connection is not available, request timed out after 30000ms":  "timeout",
		"PROTOCOL_CONNECTION_LOST: Connection lost: The server closed the connection.": "closed",
		"driver: bad connection": "closed", "getaddrinfo ENOTFOUND primary.shop.lab": "unknown host",
		"something else": "other",
	} {
		if got := Label(0, text); got != want {
			t.Errorf("%q is called %s, want %s", text, got, want)
		}
	}
	if got := Label(2006, "MySQL server has gone away"); got != "2006" {
		t.Errorf("2006 is called %s", got)
	}
	if got := Label(104, "Connection reset by peer"); got != "reset" {
		t.Errorf("errno 104 is called %s", got)
	}
}

func TestACellSumsItsRunsUp(t *testing.T) {
	var c Cell
	for _, m := range []Measurement{{Away: 300, Errors: map[string]int{"2013": 1}, Dead: 1},
		{Away: 60100, Open: true}, {Away: 200, Errors: map[string]int{"2013": 2}}} {
		c.add(m)
	}
	if c.Runs != 3 || c.Median != 300 || c.Worst != 60100 || c.Open != 1 || c.Dead != 1 || c.Errors["2013"] != 3 {
		t.Errorf("%+v", c)
	}
	if got := []string{c.text(c.Median), c.text(c.Worst), c.class()}; !slices.Equal(got, []string{"0.3 s", "> 60 s", "second"}) {
		t.Errorf("in words: %q", got)
	}
}

func TestWritesAreComparedWithTheRows(t *testing.T) {
	d := Driver{workers: 1}
	p := &program{}
	s := &slot{driver: d, client: Client{Number: 7}, program: p}
	lost := &failure{code: 2013}
	p.journal.attempts = map[worker][]attempt{{7, 0}: {
		{n: 1, start: ms(1), end: ms(2)},                   // before
		{n: 2, start: ms(11), end: ms(12)},                 // as it should be
		{n: 3, start: ms(13), end: ms(14)},                 // lost
		{n: 4, start: ms(15), end: ms(16)},                 // doubled
		{n: 5, start: ms(17), end: ms(18), failure: lost},  // done all the same
		{n: 6, start: ms(19), end: ms(19), failure: lost}}} // not done
	w := worker{7, 0}
	var c Cell
	c.count(s, Span{From: ms(10), Until: ms(20)}, map[row]int{{w, 2}: 1, {w, 4}: 2, {w, 5}: 1})
	if c.Lost != 1 || c.Doubled != 1 || c.Done != 1 {
		t.Errorf("%d lost, %d doubled, %d done; want one of each", c.Lost, c.Doubled, c.Done)
	}
}
