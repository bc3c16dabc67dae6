package clock

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestWallClock_AddsOffsetFromFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ahead")
	wall := NewWallClock(file)
	for _, tt := range []struct {
		holds string
		want  time.Duration
	}{{"", 0}, {"1h\n", time.Hour}, {"-1h", -time.Hour}, {"an hour", 0}} {
		if tt.holds != "" {
			if err := os.WriteFile(file, []byte(tt.holds), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		before := time.Now().Round(0).Add(tt.want)
		got := wall()
		if after := time.Now().Round(0).Add(tt.want); got.Before(before) || got.After(after) {
			t.Errorf("offset %q: got %s, want between %s and %s", tt.holds, got, before, after)
		}
	}

	if NewWallClock("")().IsZero() {
		t.Error("Wall returned the zero time without an offset file")
	}
}
