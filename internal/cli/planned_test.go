package cli

import (
	"testing"
	"time"
)

func TestParseScheduleTime_UsesNextOccurrence(t *testing.T) {
	now := time.Date(2026, 3, 1, 3, 10, 30, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"":                          "",
		"03:11":                     "2026-03-01T03:11:00+01:00",
		"03:10":                     "2026-03-02T03:10:00+01:00",
		"2026-04-01 00:00":          "2026-04-01T00:00:00+01:00",
		"2026-04-01T00:00:00+02:00": "2026-04-01T00:00:00+02:00",
	} {
		if got, err := parseScheduleTime(text, now); got != want || err != nil {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
	if _, err := parseScheduleTime("3 o'clock", now); err == nil {
		t.Error("the invalid time 3 o'clock was accepted")
	}
}
