package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestPrimaryPositionHistory_FindsTimeUpToWhichReplicaIsCaughtUp(t *testing.T) {
	at := func(s int) cluster.Instant { return cluster.Instant(s) * cluster.Instant(time.Second) }
	var l PrimaryPositionHistory
	if _, ok := l.LastCaughtUpAt(gtid.MustParse("0-1-100")); ok {
		t.Error("an empty history returned a result")
	}
	l.Add(at(1), gtid.Set{})
	l.Add(at(10), gtid.MustParse("0-1-100"))
	l.Add(at(20), gtid.MustParse("0-1-200"))
	l.Add(at(30), gtid.MustParse("0-1-200")) // nothing was written
	l.Add(at(40), gtid.MustParse("0-1-300"))
	l.Add(at(39), gtid.MustParse("0-1-290")) // older than the last sample
	for has, want := range map[string]int{"0-1-99": 0, "0-1-100": 10, "0-1-199": 10, "0-1-200": 30,
		"0-1-300": 40, "0-1-999": 40} {
		got, ok := l.LastCaughtUpAt(gtid.MustParse(has))
		if ok != (want != 0) || ok && got != at(want) {
			t.Errorf("%s: everything up to %s (%t), want %ds", has, time.Duration(got), ok, want)
		}
	}
}

// A replica's lag excludes transactions written after its last report, and includes all earlier
// ones, however old.
func TestPrimaryPositionHistory_ReturnsGTIDPositionAtGivenTime(t *testing.T) {
	at := func(s int) cluster.Instant { return cluster.Instant(s) * cluster.Instant(time.Second) }
	var l PrimaryPositionHistory
	l.Add(at(10), gtid.MustParse("0-1-100"))
	l.Add(at(20), gtid.MustParse("0-1-200"))
	l.Add(at(30), gtid.MustParse("0-1-200")) // nothing was written
	for reportedAt, want := range map[int]string{9: "", 10: "0-1-100", 19: "0-1-100", 25: "0-1-200", 31: "0-1-200"} {
		if had, known := l.PositionAt(at(reportedAt)); known != (want != "") || had.String() != want {
			t.Errorf("at %d s it had %q (%t), want %q", reportedAt, had, known, want)
		}
	}
}

// The test simulates one hour of continuous writes on the primary.
func TestPrimaryPositionHistory_DownsamplesOldEntries(t *testing.T) {
	var l PrimaryPositionHistory
	for s := range 3600 {
		l.Add(cluster.Instant(s+1)*cluster.Instant(time.Second), gtid.MustParse(fmt.Sprintf("0-1-%d", s+1)))
	}
	if n := len(l.samples); n > 300 {
		t.Errorf("%d positions are kept", n)
	}
	for _, c := range []struct{ ago, atMost int }{{1, 1}, {10, 10}, {40, 40}, {60, 62}, {120, 124}, {600, 620}, {3000, 3100}} {
		at, ok := l.LastCaughtUpAt(gtid.MustParse(fmt.Sprintf("0-1-%d", 3600-c.ago)))
		behind := 3600 - int(time.Duration(at).Seconds())
		if !ok || behind < c.ago || behind > c.atMost {
			t.Errorf("behind by %ds (%t), want %d to %d", behind, ok, c.ago, c.atMost)
		}
	}
}
