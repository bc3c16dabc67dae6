package binlogfetch

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Limits of a back-fill besides durability.back_fill.
const (
	backFillQuiet = time.Second     // so long, or a lease, the other agent may say nothing at all
	backFillEnd   = 5 * time.Second // stopping the receiver when it is over
)

// Taker has this host's server replicate what the log of a dead one holds.
type Taker struct {
	Settings   func() cluster.Settings
	Observe    func(context.Context) (cluster.ServerFact, error)
	InSession  func(context.Context, func(db.Session) error) error
	Ask        func(ctx context.Context, of cluster.NodeName, q Question) (io.ReadCloser, error)
	Progressed func(string)
	Encrypts   func() bool // whether the server's channel uses TLS; nil: it does not
	Log        *slog.Logger
}

// Take brings over what there is. It fails only if nobody wants it any more: what cannot
// be had is said in its result, and the promotion goes on.
func (t *Taker) Take(ctx context.Context, s reconcile.Step) (timeline.BackFill, error) {
	f, err := t.fill(ctx, s)
	if ctx.Err() != nil {
		return f, ctx.Err()
	}
	if err != nil {
		f.Reason, f.Detail = cluster.BackFillIncomplete, err.Error()
		if errors.Is(err, backfill.ErrDiverged) {
			f.Reason = cluster.BackFillDiverged
		}
	}

	if f.Reason == cluster.BackFilled {
		t.Log.Info("back-fill", "what", f.String())
	} else {
		t.Log.Warn("back-fill", "what", f.String())
	}
	return f, nil
}

// fill does it, and says why not all of it could be done.
func (t *Taker) fill(ctx context.Context, s reconcile.Step) (timeline.BackFill, error) {
	f := timeline.BackFill{From: s.Node, Reason: cluster.BackFilled}
	if s.SkipReason != "" {
		return f, errors.New(s.SkipReason)
	}
	budget := t.Settings().BackFill
	limited, cancel := context.WithTimeoutCause(ctx, budget,
		fmt.Errorf("the time for it is over (durability.back_fill, %s)", budget))
	defer cancel()
	n := 0

	// It has an end of its own: no candidate is given up meanwhile because one transaction
	// takes long.
	defer clock.Repeat(limited, t.Settings().PollInterval(), func() {
		n++
		t.Progressed(fmt.Sprintf("back-fill from %s, %d", s.Node, n))
	})()
	own, err := t.Observe(limited)
	if err != nil {
		return f, because(limited, fmt.Errorf("read what the own server has: %w", err))
	}
	stream, err := t.askTail(limited, s.Node, Question{Epoch: s.Epoch, Have: own.Executed, Limit: budget})
	if err != nil {
		return f, because(limited, err)
	}
	defer stream.Close()
	in, err := backfill.Receive(stream)
	if err != nil {
		return f, because(limited, err)
	}
	tail := in.Tail
	f.Known = true
	if tail.Transactions > 0 {
		var held gtid.Set
		held, err = t.replay(ctx, limited, in, own.Flavor)
		left := tail.Set.Subtract(own.Executed.Union(held))
		brought := tail.Set.Subtract(left)
		f.Brought, f.GTIDs = brought.Count(), brought.String()
		f.Left, f.LeftGTID = left.Count(), left.String()
		if left.IsZero() {
			err = nil // whatever it was: all of it came
		}
	}

	if f.Detail = ""; tail.Torn != "" {
		f.Detail = tail.Torn + ", which was never committed"
	}
	return f, err
}

// because is why something came to nothing: its time was over, or it failed.
func because(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// replay has the own server replicate what comes in. It returns what the server
// holds of it when that is over.
func (t *Taker) replay(ctx, limited context.Context, in *backfill.Incoming, flavor string) (held gtid.Set, err error) {
	encryption, err := t.encryption()
	if err != nil {
		return held, err
	}
	source, err := backfill.NewSource(in, flavor, t.Log)
	if err != nil {
		return held, err
	}
	source.TLS = encryption
	limited, cancel := context.WithCancelCause(limited)
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := source.Serve(limited); err != nil {
			cancel(err)
		}
	}()
	defer func() { cancel(nil); <-served }()

	err = t.InSession(limited, func(session db.Session) error {
		from := db.Source{Node: "the binary log of a dead server", Host: source.Addr().IP.String(), Port: source.Addr().Port,
			Account: db.Account{User: source.User, Password: source.Password}, Silence: t.Settings().BackFill + time.Minute}
		from.TLS.Enabled = encryption != nil
		if err := session.Follow(limited, from); err != nil {
			return err
		}
		return session.WaitApplied(limited, in.Tail.Set, source.Applied)
	})
	if err != nil {
		err = because(limited, err)
		t.takeIn(ctx, limited, source.Given())
	}
	ending, done := context.WithTimeout(ctx, backFillEnd)
	defer done()
	stopping := t.InSession(ending, func(session db.Session) error {
		now, err := session.StopReceiver(ending)
		held = now.Executed.Union(now.Received)
		return err
	})
	return held, errors.Join(err, stopping)
}

// encryption returns a certificate for one back-fill, or nil if the channel does not use TLS.
// The server does not verify it: the source is a loopback port that this agent holds.
func (t *Taker) encryption() (*tls.Config, error) {
	if t.Encrypts == nil || !t.Encrypts() {
		return nil, nil
	}
	own, err := pki.NewAuthority("back-fill", time.Now())
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(own.Pair().Cert, own.Pair().Key)
	if err != nil {
		return nil, fmt.Errorf("load the certificate for the back-fill: %w", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}}, nil
}

// takeIn waits for what was given whole before the stream broke: the receiver may not
// have read it yet. If time was over, it is over.
func (t *Taker) takeIn(ctx, limited context.Context, given gtid.Set) {
	end, _ := limited.Deadline()
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	ctx, done := context.WithTimeout(ctx, backFillQuiet)
	defer done()
	if ctx.Err() != nil || given.IsZero() {
		return
	}
	_ = t.InSession(ctx, func(session db.Session) error { return session.WaitApplied(ctx, given, nil) })
}

// askTail asks the agent of a dead server for what its log holds. A stream in
// which nothing moves for a while ends.
func (t *Taker) askTail(ctx context.Context, of cluster.NodeName, q Question) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	quiet := max(backFillQuiet, t.Settings().GracePeriod())
	late := time.AfterFunc(quiet, func() { cancel(fmt.Errorf("the agent of %s does not answer", of)) })
	stream, err := t.Ask(ctx, of, q)
	if err != nil {
		late.Stop()
		err = because(ctx, err)
		cancel(nil)
		return nil, err
	}
	return &impatient{ReadCloser: stream, ctx: ctx, late: late, quiet: quiet, cancel: cancel}, nil
}

// impatient ends a stream whose sender says nothing; the time that the reader
// takes between two readings does not count.
type impatient struct {
	io.ReadCloser
	ctx    context.Context
	late   *time.Timer
	quiet  time.Duration
	cancel context.CancelCauseFunc
}

func (i *impatient) Read(b []byte) (int, error) {
	i.late.Reset(i.quiet)
	n, err := i.ReadCloser.Read(b)
	i.late.Stop()
	if err != nil && !errors.Is(err, io.EOF) {
		err = because(i.ctx, err)
	}
	return n, err
}

func (i *impatient) Close() error {
	i.late.Stop()
	i.cancel(nil)
	return i.ReadCloser.Close()
}
