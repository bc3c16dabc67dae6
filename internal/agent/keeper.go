package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
)

// keeper takes and renews the lease and hands what is left of it to the kernel.
//
// It runs beside the loop so that nothing the loop does can delay a renewal.
// Its lock is held while the gate is being extended; whoever latches waits for
// that, so that no late renewal opens a gate that has just been fenced.
type keeper struct {
	renew  func(ctx context.Context, r node.Renewal) (cluster.Revision, error)
	extend func(ctx context.Context, until cluster.Instant) error // the kernel's copies of the lease
	ask    func(n cluster.NodeName, q lease.VoteRequest, answered func(lease.VoteResponse))
	blind  func(now cluster.Instant) time.Duration // for how long the store has not answered
	log    *slog.Logger

	changed chan struct{} // the lease was taken, lost or refused: the loop should look
	kick    chan struct{}
	again   chan struct{} // the voters are to be asked now
	over    atomic.Pointer[cluster.ReleasedLease]

	mu     sync.Mutex
	keeps  node.LeaseHolder
	onTick func(now cluster.Instant) // a renewal was accepted: the store is alive
	late   func(detail string)       // one came late
	shown  atomic.Pointer[public.Serving]
}

// unlock ends what may have changed the lease or the gate, and shows how they are
// now to those who may not wait for the lock.
func (k *keeper) unlock() {
	k.shown.Store(&public.Serving{Epoch: k.keeps.Current.Epoch, Until: k.keeps.Current.Until, Open: k.keeps.GateOpen,
		Lowest: k.keeps.MinRemaining(clock.Now())})
	k.mu.Unlock()
}

// want says which epoch's lease is to be held from now on, given what was seen in the store.
func (k *keeper) want(epoch cluster.Epoch, b *node.ClusterCache) {
	k.over.Store(b.Record.Released)
	k.mu.Lock()
	k.keeps.Initial = b.Initial
	k.keeps.ObserveKey(b.Lease)
	changed := k.keeps.SetDesired(epoch, b.RecordRev, b.Record.Voters)
	k.mu.Unlock()
	if changed {
		signal(k.kick)
	}
}

// Latch gives up every epoch up to this one, waiting for an extension under way.
func (k *keeper) Latch(epoch cluster.Epoch) {
	k.mu.Lock()
	defer k.unlock()
	k.keeps.Revoke(epoch)
}

// OpenGate opens the gate for what is left of the lease of epoch, and has every
// renewal extend it from now on.
func (k *keeper) OpenGate(ctx context.Context, epoch cluster.Epoch) error {
	k.mu.Lock()
	defer k.unlock()
	if !k.keeps.Current.IsValid(epoch, clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if err := k.extend(ctx, k.keeps.GateDeadline()); err != nil {
		return err
	}
	k.keeps.GateOpen = true
	return nil
}

// GateShut tells that the gate is not open for the lease any more.
func (k *keeper) OnGateClosed() {
	k.mu.Lock()
	defer k.unlock()
	k.keeps.GateOpen = false
}

// extends reports whether renewals extend the gate.
func (k *keeper) extends() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keeps.GateOpen
}

// held is the lease that is held, or was last.
func (k *keeper) held() lease.Lease {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keeps.Current
}

// Until is when the lease of an epoch ends, and whether it is held now.
func (k *keeper) Until(epoch cluster.Epoch) (cluster.Instant, bool) {
	held := k.held()
	return held.Until, held.IsValid(epoch, clock.Now())
}

// run renews until ctx ends. A renewal that hangs does not delay the next one,
// and one without an answer is not the last for long.
func (k *keeper) run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
			if wait := k.due(); wait > 0 {
				next.Reset(wait)
				continue
			}
		case <-k.kick:
		}

		r := k.next()
		if r.Epoch == 0 {
			next.Reset(max(k.due(), k.keeps.RetryInterval()))
			continue
		}
		next.Reset(k.keeps.RetryInterval())
		calls.Add(1)
		go func() {
			defer calls.Done()
			k.once(ctx, r)
		}()
	}
}

// due is how long the next renewal can wait.
func (k *keeper) due() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keeps.TimeToNextWrite(clock.Now())
}

func (k *keeper) next() node.Renewal {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keeps.NextRenewal(clock.Now())
}

// once sends one renewal. What it proves counts from before it was sent.
func (k *keeper) once(ctx context.Context, r node.Renewal) {
	sent := clock.Now()
	call, cancel := context.WithTimeout(ctx, k.keeps.Settings.StoreTimeout)
	rev, err := k.renew(call, r)
	cancel()
	if err != nil {
		k.log.Debug("renew the lease", "epoch", r.Epoch, "seq", r.Lease.Seq, "err", err)
		signal(k.changed)
		return
	}

	k.mu.Lock()
	defer k.unlock()
	now := clock.Now()
	k.onTick(now)
	k.kept(ctx, r.Epoch, k.keeps.RecordRenewal(r.Epoch, sent, now, rev))
	signal(k.again)
}

// kept does what an answer led to. The caller holds the lock.
func (k *keeper) kept(ctx context.Context, epoch cluster.Epoch, kept node.RenewResult) {
	if kept.LateInterval > 0 {
		k.log.Warn("a renewal of the lease was late", "epoch", epoch, "after", kept.LateInterval, "lease", kept.LeaseLength)
		go k.late(fmt.Sprintf("%s after the one before, of a lease of %s",
			kept.LateInterval.Round(time.Millisecond), kept.LeaseLength))
	}

	if kept.ExtendGate {
		if err := k.extend(ctx, k.keeps.GateDeadline()); err != nil {
			k.log.Error("hand the lease to the kernel", "epoch", epoch, "err", err)
		}
	}

	if kept.Changed {
		signal(k.changed)
	}
	if kept.RenewNow {
		signal(k.kick)
	}
}

// change prepares for others to keep the lease (node.Keeper.Change). While the new ones are still being asked, they are
// asked now.
func (k *keeper) change(to []cluster.NodeName, record cluster.Revision) (value cluster.Lease, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	value, ok = k.keeps.PrepareChange(to, record, clock.Now())
	if !ok {
		signal(k.again)
	}
	return value, ok
}

// hasChanged takes in what came of it.
func (k *keeper) hasChanged(ctx context.Context, epoch cluster.Epoch, rev cluster.Revision, sent cluster.Instant, err error) {
	k.mu.Lock()
	defer k.unlock()
	switch {
	case err == nil:
		k.kept(ctx, epoch, k.keeps.CommitChange(rev, sent, clock.Now()))
	case errors.Is(err, store.ErrLost), errors.Is(err, store.ErrNoSpace):
		k.keeps.RecordChangeRefused()
	}
}

// signal wakes a receiver without waiting for it; several signals are one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
