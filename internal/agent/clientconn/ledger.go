// Package clientconn answers who is connected to the primary, and leads them over to the next one.
//
// It keeps the ledger of their connections (Ledger), tells those of a dead host that theirs are
// over (Takeover), has those wait who connect during a planned switch (Newcomers), and listens
// for their keepalives (Probes). The rule that must not be broken: no decision rests on any of
// it, and a client is told something only by a host that may speak for the addresses.
package clientconn

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/fence/conntable"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Path is where a node asks the primary for its ledger, and is then told of
// every change.
const Path = "connections"

const (
	// ledgerShare is how much of a processor looking at the connections may take.
	// Where a look takes longer, the next one comes later.
	ledgerShare = 0.008
	// ledgerRetry is the pause after a first failure, and ledgerRetryMost after many.
	ledgerRetry     = time.Second
	ledgerRetryMost = 30 * time.Second
	// ledgerSilence is for how long a primary may say nothing: it looks at least that
	// often.
	ledgerSilence = 30 * time.Second
)

// lister lists connections of this host's sockets.
type lister interface {
	Each(ctx context.Context, stage fence.Stage, f func(fence.Socket)) error
	Close()
}

// Options are what a ledger is kept of, and how.
type Options struct {
	Self     cluster.NodeName
	Services []netip.AddrPort // where clients connect to
	Limit    int
	Every    func() time.Duration // how often this host is looked at
	// Stream asks another node for its ledger, by Path; nil: there is no link.
	Stream func(ctx context.Context, from cluster.NodeName) (io.ReadCloser, error)
	Raise  func(cluster.Reason, string)
	Log    *slog.Logger
}

// Ledger keeps the ledger of the clients' connections (package ledger): the primary
// looks at its sockets, the other data nodes keep a copy of what it saw. When one of
// those takes over, it tells the clients (Takeover).
type Ledger struct {
	Options
	open func() (lister, error)

	mu      sync.Mutex
	leads   cluster.NodeName // who has clients now, as far as this node knows
	turned  chan struct{}    // closed when that changes
	feed    *conntable.Feed  // of this node, while it leads
	copy    *conntable.Copy  // of another one, the last that led
	of      cluster.NodeName // whose copy it is
	trouble string           // why the copy is not kept up
}

// NewLedger returns a ledger that knows nobody yet.
func NewLedger(o Options) *Ledger {
	return &Ledger{Options: o, turned: make(chan struct{}), open: func() (lister, error) {
		list, err := fence.OpenConnections(o.Services)
		if err != nil {
			return nil, err // and no lister that holds a nil
		}
		return list, nil
	}}
}

// Saw takes in a record. Between two terms nobody leads, and what is known of the
// last one stays: a candidate that fails must not have replaced it with nothing.
func (k *Ledger) Saw(r cluster.Record) {
	var leads cluster.NodeName
	if r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhaseHandoff {
		leads = r.Primary
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if leads != k.leads {
		k.leads = leads
		close(k.turned)
		k.turned = make(chan struct{})
	}
}

// Run keeps the ledger until ctx ends.
func (k *Ledger) Run(ctx context.Context) {
	for ctx.Err() == nil {
		k.mu.Lock()
		leads, turned := k.leads, k.turned
		k.mu.Unlock()
		term, end := context.WithCancel(ctx)
		var work sync.WaitGroup
		switch {
		case leads == k.Self:
			work.Go(func() { k.look(term) })
		case leads != "" && k.Stream != nil:
			work.Go(func() { k.follow(term, leads) })
		}

		select {
		case <-turned:
		case <-ctx.Done():
		}
		end()
		work.Wait()
	}
}

// look looks at this host's connections again and again until ctx ends.
func (k *Ledger) look(ctx context.Context) {
	feed := conntable.NewFeed(k.Limit)
	k.setFeed(feed)
	full := ""
	defer func() {
		k.setFeed(nil)
		feed.Close()
		if full != "" {
			k.Raise(cluster.LedgerFull, "")
		}
	}()

	var list lister
	defer func() {
		if list != nil {
			list.Close()
		}
	}()

	again := clock.Backoff{First: ledgerRetry, Longest: ledgerRetryMost}
	for wait := time.Duration(0); clock.Waited(ctx, wait); {
		var err error
		if list == nil {
			list, err = k.open()
		}
		var took time.Duration
		if err == nil {
			took, err = k.lookOnce(ctx, feed, list)
		}
		if err != nil && ctx.Err() == nil {
			wait = again.Pause()
			k.Log.Warn("look at the clients' connections", "err", err, "again_in", wait)
			continue
		}

		again.Reset()
		wait = k.nextLook(took)
		if now := k.fullness(feed.Beyond()); now != full {
			full = now
			k.Raise(cluster.LedgerFull, full)
		}
	}
}

// nextLook is how long to wait after a look that took so much of a processor.
func (k *Ledger) nextLook(took time.Duration) time.Duration {
	fair := time.Duration(float64(took) / ledgerShare)
	return max(k.Every(), min(fair, ledgerSilence/3))
}

// lookOnce looks once and says how much of a processor it took.
func (k *Ledger) lookOnce(ctx context.Context, feed *conntable.Feed, list lister) (time.Duration, error) {
	runtime.LockOSThread() // whose time is measured
	defer runtime.UnlockOSThread()
	before := threadTime()
	err := feed.Look(clock.Now(), func(saw func(conntable.Connection)) error {
		return list.Each(ctx, fence.Established, func(s fence.Socket) { saw(conntable.Connection(s)) })
	})
	if err != nil {
		return 0, err
	}
	return threadTime() - before, nil
}

// fullness says that the ledger has no room for some connections, or nothing.
func (k *Ledger) fullness(beyond int) string {
	if beyond == 0 {
		return ""
	}
	return fmt.Sprintf("there are more connections than connections.limit (%d): the newest are not in the ledger",
		k.Limit)
}

// threadTime is the processor time that the calling thread has taken.
func threadTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		return 0 // then a look costs nothing, and the configured time is kept
	}
	return time.Duration(ts.Nano())
}

func (k *Ledger) setFeed(f *conntable.Feed) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.feed = f
}

// Answer has this node tell the others, while it leads.
func (k *Ledger) Answer(link *peer.Link) {
	link.HandleStream(Path, func(ctx context.Context, _ cluster.NodeName, _ []byte, w io.Writer) error {
		return k.tell(ctx, w)
	})
}

// tell writes the whole ledger, then every change of it, until this node does not
// lead any more. It says nothing if it does not lead.
func (k *Ledger) tell(ctx context.Context, w io.Writer) error {
	k.mu.Lock()
	feed := k.feed
	k.mu.Unlock()
	if feed == nil {
		return nil
	}
	var look uint64
	var wire []byte
	for {
		frames, newest, news, open := feed.After(look, clock.Now())
		for _, f := range frames {
			wire = f.Append(wire[:0])
			if _, err := w.Write(wire); err != nil {
				return fmt.Errorf("tell of the connections: %w", err)
			}
		}

		if f, can := w.(interface{ Flush() error }); can {
			if err := f.Flush(); err != nil {
				return fmt.Errorf("tell of the connections: %w", err)
			}
		}

		if look = newest; !open {
			return nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return nil
		}
	}
}
