package executor

import (
	"errors"
	"time"

	"github.com/baton-db/baton/internal/core/catchup"
	"github.com/baton-db/baton/internal/core/cluster"
)

// errTooSlow means that an attempt to stop the writes was undone because it took too long.
var errTooSlow = errors.New("the switch did not fit into timing.max_block")

// errLockHeld means that read_only waited although no client had a statement under way, so that
// the cause is a lock which can stay for any time.
var errLockHeld = errors.New("a session holds a lock, for example from LOCK TABLES")

// budget divides the time for which a switchover may block clients.
type budget struct {
	round  time.Duration // the longest catch-up round after which clients are blocked
	logins time.Duration // for logins under way, while new connections wait
	// attempt is for everything on the old primary, until the candidate has applied the final
	// position. The rest is for the promotion or, if the attempt is undone, for the clients' TCP
	// retransmission, which Linux sends after about 200 and 400 ms.
	attempt time.Duration
}

func budgetOf(s cluster.Settings) budget {
	limit := s.BlockLimit()
	return budget{round: catchup.RoundLimit(s), logins: min(limit*3/10, loginsTake), attempt: limit / 2}
}

// deadline is the end of one attempt to stop the writes.
type deadline struct {
	time  Time
	end   cluster.Instant
	least time.Duration
}

func (d deadline) isOver() bool { return d.time.Now() >= d.end }

// left returns the timeout of the next call. It has a minimum, so that an attempt whose calls
// return at once does not fail because the agent itself was delayed.
func (d deadline) left() time.Duration { return max(d.end.Sub(d.time.Now()), d.least) }
