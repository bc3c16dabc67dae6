// Package binlogfetch brings over what the binary log of a dead primary's server holds and its
// successor lacks: one agent gives the log, the other has its own server replicate it.
package binlogfetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// Keeper gives what the binary log of this host's dead server holds to the agent
// that is to be primary. While it does, the server is not started: it would recover,
// and may drop the end.
type Keeper struct {
	Flavor  string
	LastLog func() (string, error) // one of its logs; the server cannot be asked any more
	// RelayLog returns the path of one file of the running server's relay log.
	RelayLog func(context.Context) (string, error)
	Process  Process
	Record   func() cluster.Record
	Log      *slog.Logger

	reading sync.Mutex // held while the log is read, and while the server is started

	mu  sync.Mutex
	had gtid.Set // as the server was seen last
}

// Process is that of the server.
type Process interface {
	Alive() bool
	Gone() bool // nothing has its files open any more
}

// Path is where the agent of a dead server is asked for what its log holds.
const Path = "backfill"

// Question is what is asked.
type Question struct {
	Epoch cluster.Epoch `json:"epoch"` // that the one who asks is primary of
	Have  gtid.Set      `json:"have,omitzero"`
	Limit time.Duration `json:"limit"` // after which it listens no more
	// Relay asks a running replica for its relay log instead. An agent of an earlier version ignores
	// that, and refuses because its server runs.
	Relay bool `json:"relay,omitempty"`
}

// Saw takes in a reading of the server.
func (k *Keeper) Saw(s cluster.ServerFact) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.had = s.Executed
}

// theLog is the log as it lies there.
func (k *Keeper) theLog() (backfill.Log, error) {
	last, err := k.LastLog()
	if err != nil {
		return backfill.Log{}, fmt.Errorf("find the binary log of the dead server: %w", err)
	}
	files, err := txreport.LogsBeside(last)
	if err != nil {
		return backfill.Log{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return backfill.Log{Flavor: k.Flavor, Files: files, Had: k.had}, nil
}

// Starting starts the server, unless its log is being read.
func (k *Keeper) Starting(start func() error) error {
	if !k.reading.TryLock() {
		return errors.New("the server is not started yet: its binary log is being read for the new primary")
	}
	defer k.reading.Unlock()
	return start()
}

// Limits of giving a log.
const (
	dying     = 300 * time.Millisecond // how long a server that is being killed may seem to live
	lookDying = 5 * time.Millisecond
)

// give writes what the log holds and the one who asks lacks.
func (k *Keeper) give(ctx context.Context, from cluster.NodeName, q Question, w io.Writer) error {
	if q.Relay {
		return k.giveRelayLog(ctx, from, q, w)
	}
	ctx, cancel := context.WithTimeout(ctx, q.Limit)
	defer cancel()
	if r := k.Record(); r.Epoch > q.Epoch || r.Epoch == q.Epoch && r.Primary != from {
		return fmt.Errorf("at epoch %d %s is not the one to be primary any more", q.Epoch, from)
	}
	if !k.reading.TryLock() {
		return errors.New("the server is being started, or its log read for another")
	}
	defer k.reading.Unlock()
	if err := k.awaitDeath(ctx); err != nil {
		return err
	}
	log, err := k.theLog()
	if err != nil {
		return err
	}
	k.Log.Info("the binary log of the dead server is read", "for", from, "have", q.Have.String(), "files", len(log.Files))
	if err := log.Send(ctx, q.Have, w); err != nil {
		return err
	}
	if !k.Process.Gone() {
		return errors.New("the server was started meanwhile")
	}
	return nil
}

// awaitDeath returns once no process has the log open any more.
func (k *Keeper) awaitDeath(ctx context.Context) error {
	look := time.NewTicker(lookDying)
	defer look.Stop()
	late := time.NewTimer(dying)
	defer late.Stop()
	for !k.Process.Gone() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until the server's process is gone: %w", ctx.Err())
		case <-late.C:
			if k.Process.Alive() {
				return errors.New("its server runs")
			}
		case <-look.C:
		}
	}
	return nil
}

// Answer registers what the other agents may ask of this one for a back-fill.
func (k *Keeper) Answer(link *peer.Link) {
	link.HandleStream(Path, peer.Ask(k.give))
}
