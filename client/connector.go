package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Connector opens connections to the primary. Pass it to [database/sql.OpenDB]. Closing that
// database also closes the connector.
type Connector struct {
	options Options
	login   *mysql.Config
	wires   wires

	work   context.Context // until Close
	stop   context.CancelFunc
	parts  sync.WaitGroup
	alarms chan struct{} // a connection has failed, so the source is polled early

	mu      sync.Mutex
	now     state
	changed chan struct{} // closed when now changes
}

// state is what is known of the cluster.
type state struct {
	primary string // the last one that was known, as host:port
	why     error  // why the source names none now; nil: it does
	closed  bool
}

var _ driver.Connector = (*Connector)(nil)

// NewConnector validates the options and starts to poll the source in the background. It does
// not wait for a primary; the first connection does.
func NewConnector(o Options) (*Connector, error) {
	login, err := o.prepared()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(withLogin(context.Background(), login))
	c := &Connector{options: o, login: login, work: ctx, stop: stop, wires: wires{all: map[*wire]bool{}},
		alarms: make(chan struct{}, 1), changed: make(chan struct{}), now: state{why: errors.New("the source has not responded yet")}}
	if s, ok := o.Source.(*Servers); ok {
		s.adoptLogin(ctx)
	}
	c.start(c.watch)
	return c, nil
}

// start runs a goroutine that Close stops and waits for.
func (c *Connector) start(run func(context.Context)) {
	c.parts.Add(1)
	go func() {
		defer c.parts.Done()
		run(c.work)
	}()
}

// Driver implements [driver.Connector].
func (c *Connector) Driver() driver.Driver { return mysql.MySQLDriver{} }

// Close stops polling and closes all connections, including those of [Connector.Readers]. It
// also closes the source, if that is an [io.Closer].
func (c *Connector) Close() error {
	c.stop()
	c.parts.Wait()
	c.set(state{closed: true, why: ErrClosed})
	c.wires.end(func(*wire) bool { return false })
	if s, ok := c.options.Source.(io.Closer); ok {
		return s.Close()
	}
	return nil
}

// Primary returns the primary that the source named in its last response, as host:port. It
// returns "" if the source named none.
func (c *Connector) Primary() string {
	s, _ := c.state()
	if s.why != nil {
		return ""
	}
	return s.primary
}

func (c *Connector) state() (now state, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now, c.changed
}

func (c *Connector) set(s state) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.now.closed {
		return
	}
	before := c.now
	if c.now = s; s.primary != before.primary || s.closed {
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

func (c *Connector) writes() bool { return true }

func (c *Connector) fits(w *wire) bool {
	now, _ := c.state()
	return now.primary == w.server
}

// alarm triggers a poll of the source.
func (c *Connector) alarm() {
	select {
	case c.alarms <- struct{}{}:
	default:
	}
}

// Connect implements [driver.Connector]. It returns a connection to a writable server, and waits
// up to [Options.Wait] for one. A permanent error, such as a wrong password or an invalid
// certificate, is returned at once.
func (c *Connector) Connect(ctx context.Context) (driver.Conn, error) { return connect(ctx, c) }

// opened is a connection that has logged in.
type opened struct {
	full
	wire            *wire
	multiStatements bool
}

func (c *Connector) open(ctx context.Context) (opened, error) {
	o, err := c.awaitPrimary(ctx)
	if errors.Is(err, ErrNoPrimary) && ctx.Value(attemptKey{}) == nil {
		err = untrackedError{err}
	}
	return o, err
}

func (c *Connector) awaitPrimary(ctx context.Context) (opened, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.options.Wait, errWaited)
	defer cancel()
	var last error
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		now, changed := c.state()
		switch {
		case now.closed:
			return opened{}, ErrClosed
		case now.primary == "" && errors.Is(now.why, errLoginRefused):
			return opened{}, fmt.Errorf("client: %w: %w", ErrNoPrimary, now.why)
		case now.primary == "":
			last = now.why
		default:
			o, err := c.dialUntil(ctx, changed, now.primary)
			if err == nil {
				return o, nil
			}
			if final(err) {
				return opened{}, err
			}
			last = errors.Join(err, now.why)
			c.alarm()
		}

		// Jitter keeps the waiting connections from arriving together.
		again := time.NewTimer(pause + rand.N(pause))
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
		if ctx.Err() == nil {
			continue
		}
		if errors.Is(context.Cause(ctx), errWaited) {
			return opened{}, fmt.Errorf("client: %w that takes writes was found within %s: %w", ErrNoPrimary, c.options.Wait, last)
		}
		return opened{}, fmt.Errorf("client: %w that takes writes was found by then: %w: %w", ErrNoPrimary, ctx.Err(), last)
	}
}

// dialUntil gives up when the primary changes, because a lost host does not refuse connections.
func (c *Connector) dialUntil(ctx context.Context, changed <-chan struct{}, server string) (opened, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return c.dial(ctx, server, true)
}

var errWaited = errors.New("waited for a primary")

// dial logs in to a server. For writes it also checks that the server is writable: the source
// can be out of date, and an address can point to a server that has just become read-only.
func (c *Connector) dial(ctx context.Context, server string, writes bool) (o opened, err error) {
	cfg := c.login.Clone()
	cfg.Addr = server
	cfg.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		w, err := c.wires.dial(ctx, server, writes)
		o.wire = w
		return w, err
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return o, err
	}

	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	made, err := connector.Connect(ctx)
	if err != nil {
		return o, err
	}
	o.full, o.multiStatements = made.(full), cfg.MultiStatements
	if writes {
		err = checkWrites(ctx, o.full)
	}
	if now, _ := c.state(); err == nil && writes && now.primary != server {
		err = fmt.Errorf("%s is primary no longer", server)
	}
	if err != nil {
		return o, errors.Join(err, made.Close())
	}
	return o, nil
}
