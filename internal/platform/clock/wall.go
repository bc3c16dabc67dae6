package clock

import (
	"os"
	"strings"
	"time"
)

// NewWallClock returns a function that reads this host's wall clock. For tests with a wrong clock,
// offsetFile can name a file that contains an offset such as 1h or -1h. If offsetFile is empty or
// the file is missing, no offset is added.
//
// Use the wall clock only for decisions that another node can correct. For all other decisions, use
// Now.
func NewWallClock(offsetFile string) func() time.Time {
	if offsetFile == "" {
		return time.Now
	}
	return func() time.Time {
		now := time.Now()
		text, err := os.ReadFile(offsetFile)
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
