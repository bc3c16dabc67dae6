package errant

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRecordConsumers_KeepsTheMostRecent(t *testing.T) {
	o := Options{StateDir: t.TempDir()}
	for day := 1; day <= 25; day++ {
		names := []string{"always@host", fmt.Sprintf("cdc%d@host", day)}
		if err := (&auditor{Options: o}).RecordConsumers(names, time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)); err != nil {
			t.Fatal(err)
		}
	}
	notes := strings.Join((&auditor{Options: o}).describeConsumers(), "\n")
	for text, want := range map[string]bool{`"always@host" (last connected on 2026-01-25)`: true, "cdc7@": true, "cdc6@": false, "further": true} {
		if strings.Contains(notes, text) != want {
			t.Errorf("want %q: %t, got\n%s", text, want, notes)
		}
	}
}
