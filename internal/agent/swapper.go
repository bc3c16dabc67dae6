package agent

import (
	"context"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/platform/clock"
)

// swapOf is one attempt to replace the record.
type swapOf struct {
	prev  cluster.Revision
	lease *cluster.Revision // must still be the lease key's; nil: does not matter
	next  cluster.Record
	key   *cluster.Lease // what it writes into that key; nil: nothing
	done  []string       // requests that it carries out
	out   decide.Outcome
}

// swapper tries to swap in what was decided, one swap at a time. Losing a swap
// is normal: somebody else decided the same.
type swapper struct {
	self   cluster.NodeName
	call   time.Duration // deadline of one swap
	wall   func() time.Time
	swap   func(ctx context.Context, s swapOf) (cluster.Revision, error)
	refuse func(ctx context.Context, q cluster.Request) error
	// Others may keep the lease from now on only as the keeper agrees to it, and it has to know what came of it.
	change     func(to []cluster.NodeName, record cluster.Revision) (cluster.Lease, bool)
	hasChanged func(ctx context.Context, epoch cluster.Epoch, rev cluster.Revision, sent cluster.Instant, err error)
	// ended is called after each attempt; err is nil if the swap won.
	ended func(s swapOf, rev cluster.Revision, err error)

	mu   sync.Mutex
	busy bool
}

// try starts a swap or a refusal if one was decided and none is under way.
func (p *swapper) try(ctx context.Context, out decide.Outcome, w decide.World) {
	if out.Next == nil && len(out.Refused) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy {
		return
	}
	p.busy = true
	go func() {
		ctx, cancel := context.WithTimeout(ctx, p.call)
		defer cancel()
		defer func() {
			p.mu.Lock()
			p.busy = false
			p.mu.Unlock()
		}()

		for _, q := range out.Refused {
			_ = p.refuse(ctx, q) // asked again at the next look
		}
		if out.Next == nil {
			return
		}
		s := swapOf{prev: w.RecordRev, lease: out.LeaseRev, next: *out.Next, done: out.Done, out: out}
		s.next.By, s.next.Since = p.self, p.wall().UTC().Format(time.RFC3339Nano)
		if out.ChangesVoters {
			key, may := p.change(s.next.Voters, s.prev)
			if !may {
				return
			}
			s.key = &key
		}
		sent := clock.Now()
		rev, err := p.swap(ctx, s)
		if s.key != nil {
			p.hasChanged(ctx, s.next.Epoch, rev, sent, err)
		}
		p.ended(s, rev, err)
	}()
}
