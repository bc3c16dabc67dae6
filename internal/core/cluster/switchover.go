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
func (s Settings) CatchUpLimit() time.Duration { return cmp.Or(s.CatchUp, 6*s.Handoff) }

// CatchUp is the wait of a requested switchover for its candidate. The record stays steady, and
// clients write, until it is done. Only the primary's agent knows it.
type CatchUp struct {
	Request     string
	Candidate   NodeName
	SlowWriters bool
	Done        bool
	Refusal     string // once done: why the switchover must not begin; empty if it may
}

// CatchUpProgress is what the primary publishes about a CatchUp that takes time.
type CatchUpProgress struct {
	Request string `json:"request"`
	Detail  string `json:"detail"`
}
