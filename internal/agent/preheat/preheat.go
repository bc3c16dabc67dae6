// Package preheat warms a replica's buffer pool with the pages that the primary uses, so that they
// are in memory when the replica is promoted.
package preheat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Server is a database server whose buffer pool can be dumped and loaded.
type Server interface {
	DumpBufferPool(ctx context.Context, percent int) (file string, err error)
	BufferPoolDumpFile(ctx context.Context) (string, error)
	Tablespaces(ctx context.Context) (map[uint32]string, error)
	LoadBufferPool(ctx context.Context) error
}

// Preheater makes this node's replica load the buffer pool pages that the primary uses. Loading
// stops as soon as a failover or switchover starts, so that it does not compete with clients for
// the server's I/O.
type Preheater struct {
	Self   cluster.NodeName
	Server Server
	Config func() config.Preheat
	// RequestPages sends a request for Path to the primary's agent, and returns the encoded list of
	// buffer pool pages.
	RequestPages func(ctx context.Context, n cluster.NodeName) (io.ReadCloser, error)
	ReportStatus func(string) // receives the result of a warm-up, for display
	Clock        clock.Clock
	Log          *slog.Logger

	mu         sync.Mutex
	record     cluster.Record
	cancelLoad context.CancelCauseFunc // cancels the load in progress; nil if there is none
	lastDump   pageSet                 // pages from the last buffer pool dump that this server made as the primary
	dumpAt     cluster.Instant
	dumpMu     sync.Mutex
}

var errPrimaryChangeStarted = errors.New("a failover or switchover has started")

// dumpTimeout is how long a primary may take to dump its buffer pool.
const dumpTimeout = 10 * time.Second

// Path is the agent-to-agent request path on which a replica requests the list of the primary's
// buffer pool pages.
const Path = "pages"

// OnClusterRecord handles a new cluster record, and cancels a buffer pool load that should no
// longer run.
func (p *Preheater) OnClusterRecord(r cluster.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.record = r
	if p.cancelLoad != nil && !reconcile.PlanBackgroundWork(p.Self, r).LoadBufferPool {
		p.cancelLoad(errPrimaryChangeStarted)
	}
}

// disabledPollInterval is how often to check whether preheating has been enabled.
const disabledPollInterval = 10 * time.Second

// Run preheats periodically until ctx is cancelled.
func (p *Preheater) Run(ctx context.Context) {
	next := time.NewTimer(disabledPollInterval)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		every := p.Config().Every
		if every == 0 {
			next.Reset(disabledPollInterval)
			continue
		}
		next.Reset(every)
		p.preheatOnce(ctx, every)
	}
}

// preheatOnce loads the primary's pages into the buffer pool once, if the plan allows it. The
// load is cancelled after limit.
func (p *Preheater) preheatOnce(ctx context.Context, limit time.Duration) {
	ctx, done := context.WithTimeout(ctx, limit)
	defer done()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	p.mu.Lock()
	from, wanted := p.record.Primary, reconcile.PlanBackgroundWork(p.Self, p.record).LoadBufferPool
	if wanted {
		p.cancelLoad = stop
	}
	p.mu.Unlock()
	if !wanted {
		return
	}
	defer func() {
		p.mu.Lock()
		p.cancelLoad = nil
		p.mu.Unlock()
	}()

	begun := p.Clock.Now()
	n, err := p.loadPrimaryPages(ctx, from)
	took := p.Clock.Now().Sub(begun).Round(time.Millisecond)

	switch {
	case errors.Is(context.Cause(ctx), errPrimaryChangeStarted):
		p.ReportStatus("stopped by a failover or switchover")
		p.Log.Info("preheating stopped: a failover or switchover has started", "after", took)
	case err != nil:
		p.ReportStatus(err.Error())
		p.Log.Warn("failed to preheat the buffer pool", "primary", from, "err", err)
	default:
		p.ReportStatus(fmt.Sprintf("%d pages that %s uses", n, from))
		p.Log.Debug("preheated the buffer pool", "primary", from, "pages", n, "took", took)
	}
}

func (p *Preheater) loadPrimaryPages(ctx context.Context, from cluster.NodeName) (int, error) {
	response, err := p.RequestPages(ctx, from)
	if err != nil {
		return 0, err
	}
	defer response.Close()
	used, err := decodePages(response)
	if err != nil {
		return 0, fmt.Errorf("read which buffer pool pages node %s uses: %w", from, err)
	}

	names, err := p.Server.Tablespaces(ctx)
	if err != nil {
		return 0, err
	}
	file, err := p.Server.BufferPoolDumpFile(ctx)
	if err != nil {
		return 0, err
	}
	n, err := writeDumpFile(file, used, names)
	if err != nil || n == 0 {
		return n, err
	}
	return n, p.Server.LoadBufferPool(ctx)
}

// writeDumpFile writes the list of pages to the file that the server loads. The file gets the same
// owner as its directory.
func writeDumpFile(file string, pages pageSet, tablespaceNames map[uint32]string) (n int, err error) {
	dir, err := os.Stat(filepath.Dir(file))
	if err != nil {
		return 0, fmt.Errorf("write the buffer pool dump: %w", err)
	}
	var owner *atomicfile.Owner
	if stat, ok := dir.Sys().(*syscall.Stat_t); ok {
		owner = &atomicfile.Owner{UID: int(stat.Uid), GID: int(stat.Gid)}
	}
	err = atomicfile.WriteFunc(file, 0o640, owner, func(w io.Writer) (err error) {
		n, err = pages.writePoolDump(w, tablespaceNames)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("write the buffer pool dump: %w", err)
	}
	return n, nil
}

// RegisterHandlers registers the handler that sends the list of the primary's buffer pool pages to
// a replica's agent.
func (p *Preheater) RegisterHandlers(link *peer.Link) {
	link.HandleStream(Path, func(ctx context.Context, _ cluster.NodeName, _ []byte, w io.Writer) error {
		used, err := p.hotPages(ctx)
		if err != nil {
			return err
		}
		return used.encode(w)
	})
}

// hotPages returns the pages that this server used most recently. The result is cached, so replicas
// that ask at about the same time get the same list.
func (p *Preheater) hotPages(ctx context.Context) (pageSet, error) {
	p.dumpMu.Lock()
	defer p.dumpMu.Unlock()

	c := p.Config()
	p.mu.Lock()
	r, known, age := p.record, p.lastDump, p.Clock.Now().Sub(p.dumpAt)
	p.mu.Unlock()

	switch {
	case c.Every == 0:
		return nil, errors.New("preheat.every is not set on this node")
	case !reconcile.PlanBackgroundWork(p.Self, r).DumpBufferPool:
		return nil, errors.New("this node is not the primary, or the cluster is not steady")
	case known != nil && age < c.Every/2:
		return known, nil
	}

	ctx, cancel := context.WithTimeout(ctx, dumpTimeout)
	defer cancel()
	file, err := p.Server.DumpBufferPool(ctx, c.Percent)
	if err != nil {
		return nil, err
	}
	names, err := p.Server.Tablespaces(ctx)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("read the list of buffer pool pages: %w", err)
	}
	defer f.Close()
	used, err := parsePoolDump(f, names)
	if err != nil {
		return nil, err
	}

	p.mu.Lock()
	p.lastDump, p.dumpAt = used, p.Clock.Now()
	p.mu.Unlock()
	return used, nil
}
