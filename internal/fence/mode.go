package fence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Mode determines whether clients can pass the gate. The cluster's own nodes can pass in every
// mode.
type Mode string

// The modes of a gate.
const (
	Missing  Mode = "missing"   // the gate is absent or incomplete, so all clients pass
	Closed   Mode = "closed"    // no client passes
	ReadOnly Mode = "read-only" // clients pass indefinitely, because the server is verified to be read-only
	Leased   Mode = "leased"    // clients pass until the lease expires
	// These modes are used before a switchover and last until the lease expires. Clients are
	// neither rejected nor let through. See Hold.
	RequestsHeld Mode = "asking" // requests are held, but responses are still sent
	Held         Mode = "held"   // both requests and responses are held
)

// isHolding reports whether client requests are held in this mode.
func (m Mode) isHolding() bool { return m == RequestsHeld || m == Held }

// Close closes the gate: client packets are rejected with a TCP reset, and the server's responses
// are dropped. It closes the gate even if ctx is done. After an error, the gate may stay open until
// its lease expires.
func (g *Gate) Close(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closeLocked(ctx)
}

func (g *Gate) closeLocked(ctx context.Context) error {
	g.desired.mode, g.desired.until = Closed, 0
	return g.apply(context.WithoutCancel(ctx), "close")
}

// OpenReadOnly opens the gate with no time limit. Call it only after reading back that the server
// has read_only set.
func (g *Gate) OpenReadOnly(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("open gate %s read-only: %w", g.table, err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.desired.mode, g.desired.until = ReadOnly, 0
	return g.apply(ctx, "open read-only")
}

// OpenUntil opens the gate, or keeps it open, until the lease expires on this host's boot clock.
// This is the renewal path. It takes one system call to send the change and one to receive the
// confirmation.
//
// The kernel gets the end of the lease in two independent forms, and a client passes only while
// neither has expired:
//
//   - Relative: the timeout of the set element, in kernel ticks. Changes of the wall clock do not
//     affect it. However, it starts late if this process is paused between computing the remaining
//     time and sending it.
//   - Absolute: `meta time < X` in chain "until", on the wall clock. X is computed from the wall
//     clock and the boot clock, read together, so a pause does not move it. If the wall clock is
//     later set back, the gate closes late. If it is set forward, the gate closes early and the
//     next renewal reopens it. The wall clock is read first, so a pause between the two readings
//     makes X earlier, never later.
//
// The gate therefore stays open too long only if the process is paused inside this call and the
// wall clock is set back during the same lease. Even then, the process reads the boot clock again
// as soon as it resumes, and closes the gate.
//
// The kernel rounds the timeout down to its tick (4 ms at 250 Hz). While NTP slows the kernel's
// clocks (chrony: by up to one twelfth), both limits are set earlier by the same amount. Suspending
// the machine stops the timeout but not the wall clock. A hypervisor that pauses the machine may
// stop both; see docs/dev/safety.md.
//
// If the lease has already expired, OpenUntil closes the gate and returns ErrLeaseExpired. Clients
// that are held (see Hold) remain held until the new expiry time.
func (g *Gate) OpenUntil(ctx context.Context, end cluster.Instant) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("open gate %s for the lease: %w", g.table, err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.desired.until = end; !g.desired.mode.isHolding() {
		g.desired.mode = Leased
	}
	if _, _, ok := kernelBounds(end); !ok {
		return g.closeExpired(ctx, end)
	}
	if err := g.apply(ctx, "open for the lease"); err != nil {
		return err
	}
	if clock.Now() >= end {
		return g.closeExpired(ctx, end)
	}
	return nil
}

func (g *Gate) closeExpired(ctx context.Context, end cluster.Instant) error {
	err := fmt.Errorf("open gate %s: %w (remaining time: %v)", g.table, ErrLeaseExpired, end.Sub(clock.Now()))
	if closeErr := g.closeLocked(ctx); closeErr != nil {
		return errors.Join(err, closeErr)
	}
	return err
}

// maxKernelTick is the kernel's tick at 100 Hz. On older kernels, a set element never expires if
// its timeout is shorter than one tick.
const maxKernelTick = 10 * time.Millisecond

// kernelBounds converts the end of the lease to a relative timeout and a wall-clock time for the
// kernel. ok is false if less than one tick remains.
func kernelBounds(end cluster.Instant) (timeout time.Duration, wallEnd time.Time, ok bool) {
	wall := time.Now() // read before the boot clock; see OpenUntil
	left := clock.KernelTimeout(end.Sub(clock.Now()))
	return left.Truncate(time.Millisecond), wall.Add(left), left >= maxKernelTick
}

// apply sends the desired mode to the kernel. If another process has just removed the table, apply
// reinstalls it.
func (g *Gate) apply(ctx context.Context, operation string) error {
	b := newBatch(g.table)
	b.flushSet(setOpen)
	b.flushRules(chainUntil)
	if g.desired.mode == Closed || g.desired.mode == ReadOnly {
		setDelayedAddrs(b, nil, 0) // rejected clients must get their reset immediately
	}
	g.addMode(b)
	err := b.commit(ctx, g.nft)
	if errors.Is(err, unix.ENOENT) {
		err = g.reinstall(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: gate %s: %w", operation, g.table, err)
	}
	return nil
}

// addMode adds the desired mode to a transaction in which chain "until" and set "open" are empty.
func (g *Gate) addMode(b *batch) {
	switch g.desired.mode {
	case ReadOnly:
		g.addOpen(b, ReadOnly, 0, time.Time{})
	case Leased, RequestsHeld, Held:
		if timeout, end, ok := kernelBounds(g.desired.until); ok {
			g.addOpen(b, g.desired.mode, timeout, end)
		}
	}
}

func (g *Gate) addOpen(b *batch, m Mode, timeout time.Duration, end time.Time) {
	b.addElements(setOpen, openElement(timeout))
	for _, r := range untilRules(m, end) {
		b.addRule(r)
	}
}

// reinstall replaces the whole table with the current desired state.
func (g *Gate) reinstall(ctx context.Context) error {
	info, err := findTable(ctx, g.nft, g.table)
	if err != nil {
		return fmt.Errorf("look up the table: %w", err)
	}
	return g.install(ctx, info.present)
}
