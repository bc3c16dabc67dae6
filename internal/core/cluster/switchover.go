package cluster

import (
	"cmp"
	"time"
)

// DefaultMaxBlock is the default of Settings.MaxBlock.
const DefaultMaxBlock = 500 * time.Millisecond

// MaxClientBlockTime returns how long a switchover may block clients.
func (s Settings) MaxClientBlockTime() time.Duration { return cmp.Or(s.MaxBlock, DefaultMaxBlock) }

// CatchUpTimeout returns how long a switchover waits for its candidate to catch up.
func (s Settings) CatchUpTimeout() time.Duration { return cmp.Or(s.CatchUp, 6*s.HandoffTimeout) }

// CatchUpState is the state of a requested switchover that waits for its candidate to catch up with
// the primary. Until the candidate has caught up, the cluster stays in the steady phase and clients
// keep writing. Only the primary's agent keeps this state.
type CatchUpState struct {
	Request     string
	Candidate   NodeName
	SlowWriters bool
	Done        bool
	Refusal     string // why the switchover is refused; empty if the switchover may start or is still waiting
}

// CatchUpProgress is the progress report that the primary publishes while a switchover waits for a
// slow candidate.
type CatchUpProgress struct {
	Request string `json:"request"`
	Detail  string `json:"detail"`
}
