package agent

import (
	"context"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/platform/clock"
)

// swapRequest is one attempt to replace the record by compare-and-swap.
type swapRequest struct {
	prev     cluster.Revision
	leaseRev *cluster.Revision // required revision of the lease key; nil if any
	next     cluster.Record
	newLease *cluster.Lease // value to write to the lease key; nil if none
	done     []string       // the requests that this swap completes
	// requestRev is the required revision of the request that starts a handoff; 0 for other swaps.
	requestRev cluster.Revision
	outcome    decide.Outcome
}

// recordSwapper writes decided records to the store, one compare-and-swap at a time. Losing a swap
// is normal: another node made the same decision first.
type recordSwapper struct {
	self    cluster.NodeName
	timeout time.Duration // of one swap
	wall    func() time.Time
	swap    func(ctx context.Context, s swapRequest) (cluster.Revision, error)
	refuse  func(ctx context.Context, q cluster.Request) error
	// The lease's voters may change only if the leaseRenewer agrees, and the leaseRenewer must
	// learn the result.
	prepareVoterChange func(to []cluster.NodeName, record cluster.Revision) (cluster.Lease, bool)
	finishVoterChange  func(ctx context.Context, epoch cluster.Epoch, rev cluster.Revision, sent cluster.Instant, err error)
	// onResult is called after each attempt. err is nil if the swap succeeded.
	onResult func(s swapRequest, rev cluster.Revision, err error)

	mu   sync.Mutex
	busy bool
}

// try starts the swap or request refusal that was decided, unless one is already in progress.
func (p *recordSwapper) try(ctx context.Context, out decide.Outcome, w decide.World) {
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
		ctx, cancel := context.WithTimeout(ctx, p.timeout)
		defer cancel()
		defer func() {
			p.mu.Lock()
			p.busy = false
			p.mu.Unlock()
		}()

		for _, q := range out.Refused {
			_ = p.refuse(ctx, q) // retried at the next tick
		}
		if out.Next == nil {
			return
		}
		s := swapRequest{prev: w.RecordRev, leaseRev: out.LeaseRev, next: *out.Next, done: out.DoneRequests, outcome: out,
			requestRev: handoffRequestRevision(out, w)}
		s.next.By, s.next.Since = p.self, p.wall().UTC().Format(time.RFC3339Nano)
		if out.ChangesVoters {
			key, may := p.prepareVoterChange(s.next.Voters, s.prev)
			if !may {
				return
			}
			s.newLease = &key
		}
		sent := clock.Now()
		rev, err := p.swap(ctx, s)
		if s.newLease != nil {
			p.finishVoterChange(ctx, s.next.Epoch, rev, sent, err)
		}
		p.onResult(s, rev, err)
	}()
}

// handoffRequestRevision returns the revision of the request for which out starts a handoff, or 0.
// The swap requires that revision, because the request may have been withdrawn since it was read.
func handoffRequestRevision(out decide.Outcome, w decide.World) cluster.Revision {
	if out.Next.Phase != cluster.PhaseHandoff || w.Record.Phase == cluster.PhaseHandoff {
		return 0
	}
	for _, q := range w.Requests {
		if q.Value.ID == out.Next.Request {
			return q.Rev
		}
	}
	return 0
}
