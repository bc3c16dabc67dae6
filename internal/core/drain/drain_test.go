package drain

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const ms = time.Millisecond

func TestTracker_ClosesOnlyIdleConnectionsOfPoolsWithoutPings(t *testing.T) {
	const closes, waits, ends = "closes", "waits", "ends"
	for name, tt := range map[string]struct {
		idle   time.Duration
		change func(*Sample)
		want   string
	}{
		"back in its pool":       {40 * ms, func(*Sample) {}, closes},
		"between two statements": {ms, func(*Sample) {}, waits},
		"distant client":         {40 * ms, func(s *Sample) { s.Conns[0].RoundTrip = 35 * ms }, waits},
		"in a transaction":       {150 * ms, func(s *Sample) { s.Sessions[0].InTransaction = true }, waits},
		"in a long transaction":  {time.Minute, func(s *Sample) { s.Sessions[0].InTransaction = true }, ends},
		"committing":             {150 * ms, func(s *Sample) { s.Sessions[0].IsRunning = true }, waits},
		"response not sent":      {150 * ms, func(s *Sample) { s.Conns[0].HasQueuedData = true }, waits},
		"held":                   {0, func(s *Sample) { s.Conns[0].IsHeld = true }, ends},
		"pings":                  {40 * ms, func(s *Sample) { s.Conns[0].HasPinged = true }, waits},
		"pings and is quiet":     {100 * ms, func(s *Sample) { s.Conns[0].HasPinged = true }, ends},
		"pinged only once":       {10 * ms, func(s *Sample) { s.Conns[0].HasPinged, s.Now = true, s.End }, closes},
		"opened for one request": {40 * ms, func(s *Sample) { s.Conns[0].ID = 2 }, waits},
		"works between queries":  {150 * ms, func(s *Sample) { s.Conns[0].ID = 2 }, waits},
		"unused":                 {time.Minute, func(s *Sample) { s.Conns[0].DataSegments = 0 }, ends},
		"would reconnect here":   {40 * ms, func(s *Sample) { s.Conns[0].ReconnectWaits = false }, ends},
		"second attempt":         {40 * ms, func(s *Sample) { s.MayClose = false }, ends},
		"replica":                {0, func(s *Sample) { s.Sessions[0].IsInternal = true }, ends},
		"host name":              {40 * ms, func(s *Sample) { s.Sessions[0].Host = "web1" }, closes},
		"another host's session": {40 * ms, func(s *Sample) { s.Sessions[0].Host = "10.0.0.8" }, waits},
		"ambiguous session":      {40 * ms, func(s *Sample) { s.Sessions = append(s.Sessions, Session{Host: "web2", Port: 4000}) }, waits},
	} {
		start := cluster.Instant(0).Add(time.Hour)
		c := Conn{ID: 1, Client: netip.MustParseAddrPort("10.0.0.9:4000"), ReconnectWaits: true}
		tracker := NewTracker([]Conn{c}, 100*ms, 0)
		c.DataSegments, c.IdleAtLeast = 2, tt.idle
		s := Sample{Conns: []Conn{c}, Sessions: []Session{{User: "app", Host: "10.0.0.9", Port: 4000}}, Start: start, Now: start, End: start.Add(200 * ms), MayClose: true}
		tt.change(&s)
		got := waits
		if toClose, isComplete := tracker.Next(s); len(toClose) > 0 {
			got = closes
		} else if isComplete {
			got = ends
		}
		if got != tt.want {
			t.Errorf("%s: the drain %s, want: %s", name, got, tt.want)
		}
	}
}

func TestTableLockTracker_NeedsMomentWithoutTablesInUse(t *testing.T) {
	var l TableLockTracker
	got := fmt.Sprint(l.MayBeLocked(0, true), l.MayBeLocked(1, true), l.MayBeLocked(1, false), l.MayBeLocked(1, true), l.MayBeLocked(2, true))
	if want := "false true false false true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReport_CountsByAccountAndHost(t *testing.T) {
	var conns []Conn
	for port := range uint16(6) {
		conns = append(conns, Conn{Client: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.9"), port+1)})
	}
	conns[0].IsHeld, conns[1].IdleAtLeast, conns[5].IdleAtLeast = true, time.Minute, 250*ms
	var r Report
	r.Add(conns, []Session{{User: "app", Host: "web1", Port: 1}, {User: "app", Host: "web1", Port: 2}, {User: "php", Host: "web1", Port: 6},
		{User: "batch", Host: "web1", Port: 3, InTransaction: true}, {Host: "web1", Port: 4, IsInternal: true, IsRunning: true}})
	if want := "1 transaction interrupted (batch@web1: 1); 1 connection possibly interrupted (php@web1: 1); 1 connection in an unknown state (?@10.0.0.9: 1); 2 connections drained (app@web1: 2)"; r.String() != want {
		t.Errorf("got %q, want %q", r, want)
	}
	for i := range 100 {
		r = append(r, ClientResult{Host: fmt.Sprint(i), Drained: 9})
	}
	if short := r.Compact(); len(short) != maxReportRows+1 || short.Total() != r.Total() || short[0].User != "batch" {
		t.Errorf("compacted to %v", short)
	}
}

func TestReport_LoginIsNoInterruptedTransaction(t *testing.T) {
	var r Report
	r.Add([]Conn{{Client: netip.MustParseAddrPort("10.0.0.9:1")}},
		[]Session{{User: "unauthenticated user", Host: "10.0.0.9", Port: 1, IsRunning: true, IsLoggingIn: true}})
	if want := "1 connection in an unknown state (?@10.0.0.9: 1); no connection drained"; r.String() != want {
		t.Errorf("got %q, want %q", r, want)
	}
}

func TestSample_SessionsStayCurrentOnlyWithoutActivity(t *testing.T) {
	for name, change := range map[string]func(*Sample){
		"unchanged":         func(*Sample) {},
		"new data":          func(s *Sample) { s.Conns[0].DataSegments = 1 },
		"new connection":    func(s *Sample) { s.Conns[0].ID = 2 },
		"unread request":    func(s *Sample) { s.Conns[0].HasQueuedData = true },
		"running statement": func(s *Sample) { s.Sessions[0].IsRunning = true },
		"no reading":        func(s *Sample) { s.Sessions = nil },
	} {
		c := Conn{ID: 1, DataSegments: 2}
		s := Sample{Conns: []Conn{c}, Sessions: []Session{{}}}
		if change(&s); s.HasCurrentSessionsOf([]Conn{c}) != (name == "unchanged") {
			t.Errorf("%s: wrong result", name)
		}
	}
}

func TestReport_SaysNothingWasInterruptedOnlyIfCertain(t *testing.T) {
	for want, row := range map[string]ClientResult{
		"no transaction interrupted; 1 connection drained (app@web1: 1)":         {Drained: 1},
		"1 connection possibly interrupted (app@web1: 1); no connection drained": {PossiblyInterrupted: 1},
		"1 connection in an unknown state (app@web1: 1); no connection drained":  {Unknown: 1},
	} {
		row.User, row.Host = "app", "web1"
		if got := (Report{row}).String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
