package clientconn

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence/conntable"
	"github.com/baton-db/baton/internal/platform/clock"
)

// follow keeps a copy of another node's ledger until ctx ends.
func (k *Ledger) follow(ctx context.Context, primary cluster.NodeName) {
	heard := time.Now()
	defer k.upset("")
	again := clock.Backoff{First: ledgerRetry, Longest: ledgerRetryMost}
	for {
		took, err := k.copyFrom(ctx, primary)
		if ctx.Err() != nil {
			return
		}
		if took {
			again.Reset()
			heard = time.Now()
		}
		wait := again.Pause()
		k.Log.Debug("the ledger of the clients' connections is not kept up",
			"of", primary, "err", err, "again_in", wait)
		if age := time.Since(heard); age >= ledgerSilence {
			k.upset(fmt.Sprintf("nothing of the connections of %s for %s: %v", primary, age.Round(time.Second), err))
		}
		if !clock.Waited(ctx, wait) {
			return
		}
	}
}

var (
	errNotLeading = errors.New("it does not lead as yet")
	errMute       = errors.New("it said nothing for too long")
)

// copyFrom copies for as long as the stream lasts. took says that it brought
// something.
func (k *Ledger) copyFrom(ctx context.Context, primary cluster.NodeName) (took bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	mute := time.AfterFunc(ledgerSilence, func() { cancel(errMute) })
	defer mute.Stop()
	said := func(err error) error {
		if errors.Is(context.Cause(ctx), errMute) {
			return errMute
		}
		return err
	}

	stream, err := k.Stream(ctx, primary)
	if err != nil {
		return false, said(err)
	}
	defer stream.Close()
	fresh := conntable.NewCopy(k.Limit)
	for in := bufio.NewReader(stream); ; {
		frame, err := conntable.ReadFrame(in)
		if errors.Is(err, io.EOF) {
			err = errNotLeading
		}
		if err != nil {
			return took, said(err)
		}
		mute.Reset(ledgerSilence)
		k.take(fresh, primary, frame)
		if !frame.More && !took {
			took = true
			k.upset("")
		}
	}
}

// take takes in a frame. A copy counts once it is whole.
func (k *Ledger) take(fresh *conntable.Copy, primary cluster.NodeName, f conntable.Frame) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if fresh.Apply(f, clock.Now()); !f.More {
		k.copy, k.of = fresh, primary
	}
}

// upset says why the copy is not kept up; empty: it is.
func (k *Ledger) upset(why string) {
	k.mu.Lock()
	was := k.trouble
	k.trouble = why
	k.mu.Unlock()
	if why != was {
		k.Raise(cluster.LedgerStale, why)
	}
}

// copyOf is whose connections are known here from a copy; empty: nobody's.
func (k *Ledger) copyOf() cluster.NodeName {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.of
}

// takeOut returns the copy, which is nobody's then.
func (k *Ledger) takeOut() Known {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.copy == nil {
		return Known{}
	}
	i := Known{Of: k.of, State: k.copy.State()}
	k.copy, k.of = nil, ""
	return i
}

// Known is a ledger as it stands: this node's own while it leads, else the copy of the last
// one that led.
type Known struct {
	conntable.State
	Of  cluster.NodeName
	Why string // what it lacks
}

// Known returns what is known now.
func (k *Ledger) Known() Known {
	k.mu.Lock()
	leads, feed := k.leads, k.feed
	known := Known{Of: k.of, Why: k.trouble}
	if feed == nil && k.copy != nil {
		known.State = k.copy.State()
	}
	k.mu.Unlock()
	if feed != nil {
		known = Known{Of: k.Self, State: feed.State()}
	}

	switch {
	case known.Why != "":
	case leads == "":
		known.Why = "nobody leads the clients now"
	case leads != k.Self && k.Stream == nil:
		known.Why = "there is no direct link to the other agents (tls)"
	case known.At == 0:
		known.Why = "nothing has been seen yet"
	case leads != known.Of:
		known.Why = "nothing of " + string(leads) + " has come yet"
	}
	slices.SortFunc(known.Entries, func(a, b conntable.Entry) int {
		return cmp.Or(a.Remote.Compare(b.Remote), a.Local.Compare(b.Local))
	})
	return known
}
