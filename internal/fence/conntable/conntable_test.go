package conntable

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// testConn returns the connection of client i. It uses IPv6 if i is odd.
func testConn(i int) Connection {
	if i%2 == 1 {
		return Connection{Local: netip.MustParseAddrPort("[fd77::50]:3306"),
			Remote: netip.AddrPortFrom(netip.MustParseAddr("fd77::21"), uint16(i))}
	}
	return Connection{Local: netip.MustParseAddrPort("10.77.0.50:3306"),
		Remote: netip.AddrPortFrom(netip.MustParseAddr("10.77.0.21"), uint16(i))}
}

func testConns(from, to int) (all []Connection) {
	for i := from; i < to; i++ {
		all = append(all, testConn(i))
	}
	return all
}

func mustScan(t *testing.T, f *Publisher, at cluster.Instant, there ...Connection) {
	t.Helper()
	err := f.Update(at, func(saw func(Connection)) error {
		for _, c := range there {
			saw(c)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// formatState formats a state as text: each client port with the time when it was first seen.
func formatState(s TableSnapshot) string {
	slices.SortFunc(s.Entries, func(a, b Entry) int { return cmp.Compare(a.Remote.Port(), b.Remote.Port()) })
	var b strings.Builder
	for _, e := range s.Entries {
		fmt.Fprintf(&b, "%d@%d ", e.Remote.Port(), e.FirstSeen)
	}
	fmt.Fprintf(&b, "beyond %d at %d", s.Overflow, s.At)
	return b.String()
}

func wantState(t *testing.T, s TableSnapshot, text string) {
	t.Helper()
	if got := formatState(s); got != text {
		t.Errorf("got  %s\nwant %s", got, text)
	}
}

const ms = cluster.Instant(time.Millisecond)

// feedReader mirrors a feed through the wire format. Its clock is 1 s ahead.
type feedReader struct {
	mirror   *TableMirror
	lastScan uint64
}

func (r *feedReader) catchUp(t *testing.T, f *Publisher, now cluster.Instant) {
	t.Helper()
	frames, newest, _, _ := f.FramesAfter(r.lastScan, now)
	r.lastScan = newest
	var wire []byte
	for _, f := range frames {
		wire = f.AppendEncoded(wire)
	}
	for in := bytes.NewReader(wire); ; {
		frame, err := ReadFrame(in)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		r.mirror.Apply(frame, now+1000*ms)
	}
}

func TestTableMirror_MatchesLatestConnectionScan(t *testing.T) {
	f, r := NewPublisher(100), feedReader{mirror: NewMirror(100)}
	r.catchUp(t, f, 0)
	wantState(t, r.mirror.State(), "beyond 0 at 0") // no scan has run yet

	mustScan(t, f, 10*ms, testConn(1), testConn(2), testConn(3))
	r.catchUp(t, f, 15*ms)
	wantState(t, f.State(), "1@10000000 2@10000000 3@10000000 beyond 0 at 10000000")
	wantState(t, r.mirror.State(), "1@1010000000 2@1010000000 3@1010000000 beyond 0 at 1015000000")

	mustScan(t, f, 20*ms, testConn(4), testConn(3), testConn(1))
	mustScan(t, f, 30*ms, testConn(5), testConn(3), testConn(4))
	r.catchUp(t, f, 30*ms) // receives both scans at once
	wantState(t, r.mirror.State(), "3@1010000000 4@1020000000 5@1030000000 beyond 0 at 1030000000")

	mustScan(t, f, 40*ms, testConn(3), testConn(4), testConn(5))
	r.catchUp(t, f, 41*ms)
	wantState(t, r.mirror.State(), "3@1010000000 4@1020000000 5@1030000000 beyond 0 at 1041000000") // only the snapshot time changes

	broken := errors.New("no memory")
	if err := f.Update(50*ms, func(saw func(Connection)) error { saw(testConn(3)); saw(testConn(9)); return broken }); !errors.Is(
		err, broken) {
		t.Errorf("%v, want %v", err, broken)
	}
	wantState(t, f.State(), "3@10000000 4@20000000 5@30000000 beyond 0 at 40000000") // a failed scan changes nothing
	mustScan(t, f, 60*ms, testConn(9))
	r.catchUp(t, f, 60*ms)
	wantState(t, r.mirror.State(), "9@1060000000 beyond 0 at 1060000000")

	for i := range maxRetainedScans + 1 { // the reader now lags too far behind
		mustScan(t, f, cluster.Instant(100+i)*ms, testConn(20+i))
	}
	r.catchUp(t, f, 200*ms)
	wantState(t, r.mirror.State(), "36@1116000000 beyond 0 at 1200000000")

	_, _, newFrames, open := f.FramesAfter(r.lastScan, 200*ms)
	if !open {
		t.Error("the feed is closed, want it open")
	}
	f.Close()
	<-newFrames
	if _, _, _, open = f.FramesAfter(r.lastScan, 200*ms); open {
		t.Error("the feed is open, want it closed")
	}
}

func TestTable_OmitsNewestConnectionsWhenFull(t *testing.T) {
	f, r := NewPublisher(3), feedReader{mirror: NewMirror(2)}
	mustScan(t, f, 1*ms, testConns(1, 3)...)
	mustScan(t, f, 2*ms, testConns(1, 6)...)
	wantState(t, f.State(), "1@1000000 2@1000000 3@2000000 beyond 2 at 2000000")
	r.catchUp(t, f, 2*ms)
	if s := r.mirror.State(); len(s.Entries) != 2 || s.Overflow != 3 {
		t.Errorf("a mirror with limit 2 has %d entries and overflow %d, want 2 and 3", len(s.Entries), s.Overflow)
	}
	mustScan(t, f, 3*ms, testConns(2, 6)...) // the free slot is known only at the end of the scan
	wantState(t, f.State(), "2@1000000 3@2000000 beyond 2 at 3000000")
	mustScan(t, f, 4*ms, testConns(2, 5)...)
	wantState(t, f.State(), "2@1000000 3@2000000 4@4000000 beyond 0 at 4000000")
}

// A snapshot that does not fit into one frame is split, and takes effect only when it is complete.
func TestTableMirror_AppliesSnapshotOnlyWhenComplete(t *testing.T) {
	const many = 2*maxFrameConnections + 17
	c := NewMirror(many)
	old := SplitIntoFrames(true, ScanChanges{Added: []Entry{{Connection: testConn(7), FirstSeen: 1}}}, 1)
	c.Apply(old[0], 5)
	var entries []Entry
	for _, x := range testConns(1, many+1) {
		entries = append(entries, Entry{Connection: x})
	}
	frames := SplitIntoFrames(true, ScanChanges{Added: entries}, 0)
	if len(frames) != 3 {
		t.Fatalf("%d frames, want 3", len(frames))
	}
	for i, f := range frames {
		c.Apply(f, cluster.Instant(10+i))
		if n, complete := len(c.State().Entries), i == len(frames)-1; complete && n != many || !complete && n != 1 {
			t.Errorf("%d connections after frame %d", n, i)
		}
	}
	if at := c.State().At; at != 12 {
		t.Errorf("snapshot time is %d, want 12", at)
	}

	// Removals are applied before additions, also across several frames.
	for _, f := range SplitIntoFrames(false, ScanChanges{Removed: testConns(1, many+1), Added: []Entry{{Connection: testConn(3)}}}, 20) {
		c.Apply(f, 20)
	}
	wantState(t, c.State(), "3@0 beyond 0 at 20")
}

func TestReadFrame_RejectsInvalidFrames(t *testing.T) {
	good := Frame{StartsSnapshot: true, Removed: []Connection{testConn(1)},
		Added: []ConnectionWithAge{{Connection: testConn(2), Age: time.Second}}}.AppendEncoded(nil)
	for name, tt := range map[string]struct {
		wire      []byte
		wantState string
	}{
		"truncated body":               {good[:len(good)-1], "unexpected EOF"},
		"truncated length":             {good[:3], "unexpected EOF"},
		"oversized frame":              {[]byte{0xff, 0, 0, 0}, "want no more than"},
		"empty frame":                  {[]byte{0, 0, 0, 0}, "frame is truncated"},
		"flags of a later version":     {[]byte{0, 0, 0, 4, 8, 0, 0, 0}, "another version"},
		"more rows than a frame holds": {[]byte{0, 0, 0, 5, 0, 0, 0, 0x81, 0x20}, "4097 added"},
		"missing rows":                 {[]byte{0, 0, 0, 4, 0, 0, 1, 0}, "frame is truncated"},
		"unknown address family":       {[]byte{0, 0, 0, 5, 0, 0, 1, 0, 5}, "family 5"},
		"trailing data":                {[]byte{0, 0, 0, 5, 0, 0, 0, 0, 1}, "1 trailing bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := ReadFrame(bytes.NewReader(tt.wire)); err == nil || !strings.Contains(err.Error(), tt.wantState) {
				t.Errorf("%v, want %q", err, tt.wantState)
			}
		})
	}
}

func FuzzFrame(f *testing.F) {
	for _, frame := range []Frame{{}, {StartsSnapshot: true, HasMoreFrames: true, Overflow: 3},
		{Removed: testConns(1, 3), Added: []ConnectionWithAge{{Connection: testConn(2), Age: time.Second}}}} {
		f.Add(frame.AppendEncoded(nil)[4:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		frame, err := decodeFrame(b)
		if err != nil {
			return
		}
		again, err := decodeFrame(frame.AppendEncoded(nil)[4:])
		if err != nil || !reflect.DeepEqual(frame, again) {
			t.Errorf("%+v came back as %+v (%v)", frame, again, err)
		}
		NewMirror(10).Apply(frame, 0)
	})
}

// BenchmarkFeedUpdate measures one scan of 10,000 connections, of which 1% change between scans.
func BenchmarkFeedUpdate(b *testing.B) {
	f := NewPublisher(50_000)
	all := testConns(1, 10_001)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		for j := range 100 {
			all[(i*100+j)%len(all)].Remote = netip.AddrPortFrom(all[0].Remote.Addr(), uint16(10_001+i%40_000))
		}
		if err := f.Update(cluster.Instant(i), func(saw func(Connection)) error {
			for _, c := range all {
				saw(c)
			}
			return nil
		}); err != nil {
			b.Fatal(err)
		}
	}
}
