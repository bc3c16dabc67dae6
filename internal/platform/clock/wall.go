package clock

import (
	"os"
	"strings"
	"time"
)

// NewWallClock returns a function that reads this host's wall clock. To test a wrong clock, shift can name
// a file that contains an offset such as 1h or -1h. If shift is empty or the file is missing, no
// offset is added.
//
// Do not use the wall clock for a decision that another node cannot correct; use Now instead.
func NewWallClock(shift string) func() time.Time {
	if shift == "" {
		return time.Now
	}
	return func() time.Time {
		now := time.Now()
		text, err := os.ReadFile(shift)
		if err != nil {
			return now
		}
		ahead, err := time.ParseDuration(strings.TrimSpace(string(text)))
		if err != nil {
			return now
		}
		return now.Round(0).Add(ahead) // drop the monotonic reading, to simulate a clock jump
	}
}
