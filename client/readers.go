package client

import (
	"context"
	"database/sql/driver"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// readers opens connections to replicas, one after the other, and to the primary while there
// is none that may be read from.
type readers struct {
	*Connector

	mu       sync.Mutex
	replicas []string
	next     int
	failed   bool // the source could not say when it was asked last
}

// Readers returns a connector for read-only statements. Pass it to [database/sql.OpenDB]. It
// distributes connections over the replicas, and falls back to the primary while no replica is
// available. It stops working when c is closed.
func (c *Connector) Readers() driver.Connector {
	r := &readers{Connector: c, next: rand.Int()}
	c.start(r.watch)
	return r
}

// Close does nothing: the connector of the primary is closed.
func (r *readers) Close() error { return nil }

// watch keeps the list of replicas up to date until ctx ends.
func (r *readers) watch(ctx context.Context) {
	for {
		r.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(r.options.Every):
		}
	}
}

func (r *readers) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	found, err := r.options.Source.Replicas(ctx)
	r.mu.Lock()
	known := r.failed
	r.failed = err != nil
	if err == nil {
		slices.Sort(found)
		r.replicas = found
	}
	r.mu.Unlock()
	if err != nil && !known && ctx.Err() == nil {
		r.tell(Event{Kind: NoReplicas, Err: err})
	}
}

// Connect implements [driver.Connector].
func (r *readers) Connect(ctx context.Context) (driver.Conn, error) { return connect(ctx, r) }

func (r *readers) open(ctx context.Context) (opened, error) {
	for _, server := range r.turn() {
		if o, err := r.dial(ctx, server, false); err == nil {
			return o, nil
		}
	}
	return r.Connector.open(ctx)
}

// turn lists the replicas, beginning with the one whose turn it is.
func (r *readers) turn() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.replicas) == 0 {
		return nil
	}
	r.next = (r.next + 1) % len(r.replicas)
	return slices.Concat(r.replicas[r.next:], r.replicas[:r.next])
}

func (r *readers) writes() bool { return false }

func (r *readers) fits(w *wire) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.replicas, w.server) || len(r.replicas) == 0 && r.Connector.fits(w)
}
