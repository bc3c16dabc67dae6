package cluster

import (
	"cmp"
	"time"
)

// DefaultMaxBlock is the default of Settings.MaxBlock.
const DefaultMaxBlock = 500 * time.Millisecond

// BlockLimit returns how long a switchover may block clients.
func (s Settings) BlockLimit() time.Duration { return cmp.Or(s.MaxBlock, DefaultMaxBlock) }

// CatchUpLimit returns how long a switchover waits for its candidate to catch up.
func (s Settings) CatchUpLimit() time.Duration { return cmp.Or(s.CatchUp, 6*s.HandoffTimeout) }

// CatchUp is the state of a requested switchover that waits for its candidate to catch up. Until it
// is done, the record stays steady and clients keep writing. Only the primary's agent has this
// state.
type CatchUp struct {
	Request     string
	Candidate   NodeName
	SlowWriters bool
	Done        bool
	Refusal     string // when done: why the switchover is refused; empty if it may start
}

// CatchUpProgress is the progress report that the primary publishes for a slow CatchUp.
type CatchUpProgress struct {
	Request string `json:"request"`
	Detail  string `json:"detail"`
}
