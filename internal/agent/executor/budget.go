package executor

import (
	"errors"
	"time"

	"github.com/baton-db/baton/internal/core/catchup"
	"github.com/baton-db/baton/internal/core/cluster"
)

// errSwitchoverTooSlow means that an attempt to stop the writes was undone because it took too long.
var errSwitchoverTooSlow = errors.New("the switchover did not fit into timing.max_block")

// errLockHeld means that enabling read_only was blocked although no client statement was running.
// The cause is then a lock that a session can hold indefinitely, such as LOCK TABLES.
var errLockHeld = errors.New("a session holds a lock, for example from LOCK TABLES")

// clientBlockTimeBudget divides the time for which a switchover may block clients.
type clientBlockTimeBudget struct {
	maxCatchUpRound time.Duration // the candidate must catch up this fast before clients are blocked
	loginWait       time.Duration // time allowed for logins in progress, while new connections wait
	// attemptTimeout limits the time from stopping writes on the old primary until the candidate
	// has applied the final GTID position. The rest of timing.max_block is reserved for the
	// promotion or, if the attempt is undone, for the clients' TCP retransmission, which Linux
	// sends after about 200 and 400 ms.
	attemptTimeout time.Duration
}

func newClientBlockTimeBudget(s cluster.Settings) clientBlockTimeBudget {
	limit := s.MaxClientBlockTime()
	return clientBlockTimeBudget{maxCatchUpRound: catchup.MaxFinalRoundDuration(s), loginWait: min(limit*3/10, maxLoginDuration), attemptTimeout: limit / 2}
}

// attemptDeadline is the deadline of one attempt to stop the writes.
type attemptDeadline struct {
	time       Runtime
	end        cluster.Instant
	minTimeout time.Duration
}

func (d attemptDeadline) isExpired() bool { return d.time.Now() >= d.end }

// remaining returns the timeout for the next call. It has a minimum, so that an attempt with fast
// calls does not fail only because the agent itself was delayed.
func (d attemptDeadline) remaining() time.Duration { return max(d.end.Sub(d.time.Now()), d.minTimeout) }
