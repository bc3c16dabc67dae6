package load

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const ms = time.Millisecond

// acksFromPattern builds acknowledgements from a pattern with one character per millisecond: A for
// server 1, B for server 2, and a dot for no acknowledgement. Each write was sent half a
// millisecond before it was acknowledged.
func acksFromPattern(picture string) []Ack {
	var all []Ack
	for i, c := range picture {
		if c == '.' {
			continue
		}
		at := time.Duration(i) * ms
		all = append(all, Ack{ID: uint64(i), Server: uint32(c-'A') + 1, Sent: at - ms/2, Acked: at})
	}
	return all
}

func journalFromPattern(picture string) Journal {
	return Journal{Acks: acksFromPattern(picture), Length: time.Duration(len(picture)) * ms}
}

func TestLongestGap_FindsLongestTimeWithoutAcknowledgedWrite(t *testing.T) {
	for name, tt := range map[string]struct {
		pattern    string
		begin, end time.Duration
		want       Gap
	}{
		"between two servers":                          {"AAA....BBB", 0, time.Hour, Gap{From: 2 * ms, To: 7 * ms}},
		"the longest of several":                       {"A..A....A.A", 0, time.Hour, Gap{From: 3 * ms, To: 8 * ms}},
		"ignores a gap that ended before the fault":    {"A....AAA..BBB", 6 * ms, time.Hour, Gap{From: 7 * ms, To: 10 * ms}},
		"ignores a gap that began after the heal":      {"AA..BBB......A", 0, 5 * ms, Gap{From: 1 * ms, To: 4 * ms}},
		"counts the whole gap that contains the fault": {"A.....B", 3 * ms, time.Hour, Gap{From: 0, To: 6 * ms}},
		"writes never resume": {"AAA.......", 0, time.Hour,
			Gap{From: 2 * ms, To: 10 * ms, Ongoing: true}},
		"no write was ever acknowledged": {"....", 0, time.Hour, Gap{From: 0, To: 4 * ms, Ongoing: true}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := LongestGap(journalFromPattern(tt.pattern), tt.begin, tt.end); got != tt.want {
				t.Errorf("LongestGap(%s) = %+v, want %+v", tt.pattern, got, tt.want)
			}
		})
	}
}

func TestLongestGap_SortsWritesByResponseArrivalTime(t *testing.T) {
	j := Journal{Length: 9 * ms, Acks: []Ack{{Acked: 8 * ms}, {Acked: 1 * ms}, {Acked: 5 * ms}}}
	if got, want := LongestGap(j, 0, time.Hour), (Gap{From: 1 * ms, To: 5 * ms}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSplitBrainCheck_DetectsTwoServersAcceptingWrites(t *testing.T) {
	for name, tt := range map[string]struct {
		pattern string
		epoch   time.Duration
		want    []uint64 // times of the overlapping writes in milliseconds
	}{
		"one server":               {"AAAA", math.MaxInt64, nil},
		"the primary changed once": {"AAA...BBB", math.MaxInt64, nil},
		"the old primary acknowledged one late write":                {"AAA..BBABB", math.MaxInt64, []uint64{5, 6, 7}},
		"the new primary acknowledged one early write":               {"AAABAA...BB", 5 * ms, []uint64{3}},
		"both servers acknowledged alternately":                      {"AAABABAB", math.MaxInt64, []uint64{3, 4, 5, 6}},
		"switchover and back after the minimum epoch duration":       {"AAAABBBBAAAA", 3 * ms, nil},
		"switchover and back faster than the minimum epoch duration": {"AAAABBBBAAAA", 20 * ms, []uint64{4, 5, 6, 7}},
		"the new primary wrote only after the old one stopped":       {"AAAB", math.MaxInt64, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var got []uint64
			for _, a := range OverlappingAcks(acksFromPattern(tt.pattern), tt.epoch) {
				got = append(got, a.ID)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("OverlappingAcks(%s): -want +got\n%s", tt.pattern, diff)
			}
		})
	}
}

func TestSplitBrainCheck_IgnoresDelayedCommitResponse(t *testing.T) {
	acks := []Ack{
		{ID: 1, Server: 1, Sent: 0, Acked: 10 * ms}, // may have been committed at 1 ms
		{ID: 2, Server: 2, Sent: 5 * ms, Acked: 6 * ms},
		{ID: 3, Server: 2, Sent: 12 * ms, Acked: 13 * ms},
	}
	if got := OverlappingAcks(acks, math.MaxInt64); got != nil {
		t.Errorf("OverlappingAcks = %+v, want none: the old server may have committed before the new one began", got)
	}
}

func TestLostWrites_FindsAcknowledgedWritesThatAreMissing(t *testing.T) {
	all := acksFromPattern("ABC")
	for name, tt := range map[string]struct {
		have map[uint64]uint32
		want []Ack
	}{
		"all rows exist":                    {map[uint64]uint32{0: 1, 1: 2, 2: 3}, nil},
		"extra unacknowledged row":          {map[uint64]uint32{0: 1, 1: 2, 2: 3, 9: 1}, nil},
		"one row is missing":                {map[uint64]uint32{0: 1, 2: 3}, all[1:2]},
		"same ID written by another server": {map[uint64]uint32{0: 1, 1: 1, 2: 3}, all[1:2]},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, LostWrites(all, tt.have)); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestCountConnects_SummarizesConnectionAttempts(t *testing.T) {
	j := Journal{Connects: []ConnectAttempt{
		{Began: 0, Took: 2 * ms, Plain: true}, // before the fault
		{Began: 9 * ms, Took: 2 * ms, Plain: true},
		{Began: 20 * ms, Took: 1020 * ms, Plain: true},
		{Began: 20 * ms, Took: ms, Plain: true, Class: Refused},
		{Began: 20 * ms, Took: ms, Plain: true, Class: Reset},
		{Began: 20 * ms, Took: 250 * ms, Class: Timeout},
	}}

	if diff := cmp.Diff(ConnectStats{Total: 4, Failed: map[ErrorClass]int{Refused: 1}, AbortedLogins: 1, Slow: 1, Worst: 1020 * ms},
		CountConnects(j, 10*ms, true)); diff != "" {
		t.Errorf("plain: -want +got\n%s", diff)
	}
	if diff := cmp.Diff(ConnectStats{Total: 1, Failed: map[ErrorClass]int{Timeout: 1}, Worst: 250 * ms},
		CountConnects(j, 10*ms, false)); diff != "" {
		t.Errorf("workers: -want +got\n%s", diff)
	}
}

func TestCountIdleConns_SummarizesIdleConnectionResults(t *testing.T) {
	j := Journal{IdleConns: []IdleConn{
		{Opened: 1 * ms, Ended: 30 * ms},
		{Opened: 1 * ms},
		{Opened: 1 * ms, Ended: 5 * ms}, // ended before the fault
	}}
	want := IdleConnStats{Total: 2, SawClose: 1, LastClose: 20 * ms, StillOpen: 1}
	if got := CountIdleConns(j, 10*ms); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
