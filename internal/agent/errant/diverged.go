// Package errant looks after the transactions that one server alone has: what they
// did is written down and compared with the primary's rows, they are taken back if a
// person wants that, and what crash recovery is about to drop is kept before.
package errant

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
)

// Options say whose data it is, and whom to tell.
type Options struct {
	Cluster  string
	Node     cluster.NodeName
	Flavor   string // of the server
	Program  string // that reads binary logs
	LostDir  string // of all audits of this cluster on this host
	StateDir string // of the agent
	Database db.Server
	Link     func() *peer.Link // to the other agents; nil without certificates
	LogLimit func() int64      // bytes of a dead server's log that are kept; 0: none
	Patience time.Duration     // until it is known what only this server has
	Log      *slog.Logger

	Found   func(errant gtid.Set, lost cluster.ErrantSummary) // what an audit found
	Dropped func(detail string)                               // what crash recovery dropped; empty: nothing
}

// Data is that of this host's server, as far as it differs from the others'.
type Data struct {
	*auditor
	*deadLogs
	*rewinder
}

// Open goes on where an agent before this one ended.
func Open(o Options) (*Data, error) {
	a := &auditor{Options: o, wake: make(chan struct{}, 1)}
	a.rowsAt = a.askRows
	d := &deadLogs{Options: o, auditor: a, dir: filepath.Join(o.StateDir, "dead-log"),
		wake: make(chan struct{}, 1), kept: map[string]bool{}}
	return &Data{a, d, &rewinder{o, a}}, d.load()
}

// Look takes in how things are, and remembers the term. It never waits.
func (d *Data) Look(n *node.Node, was Term) Term {
	term := was.next(n, d.deadLogs.has)
	s := see(n, term)
	d.auditor.look(s)
	if n.Mode == cluster.ModeActive {
		d.deadLogs.look(s)
	}
	return term
}

// Run looks after the transactions until ctx ends. Where Baton only observes, no log is
// kept before a start, and there is nothing to find out about one.
func (d *Data) Run(ctx context.Context, observes bool) {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { d.auditor.run(ctx) })
	if !observes {
		parts.Go(func() { d.deadLogs.run(ctx) })
	}
}

// signal wakes whoever waits for c, and never waits itself.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
