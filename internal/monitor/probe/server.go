package probe

import (
	"context"
	"database/sql"
	"net/netip"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/platform/dbtls"
)

// patience is how long an unanswered question is left open, and its connection
// with it, before the next one takes a new connection. That one is kept until
// the server greets it: see greetingDialer.
const patience = 2 * time.Second

// asker asks one statement of a server, over a connection that is held.
type asker struct {
	pool      *sql.DB
	dialer    *greetingDialer
	statement string
	tls       *dbtls.Client // nil: plain text
	mode      dbtls.Mode    // with which the held connection was opened; only put uses it

	mu      sync.Mutex
	pending *question
	running sync.WaitGroup
}

// question is one that may be under way for longer than a probe waits.
type question struct {
	giveUp context.CancelFunc
	done   chan struct{} // closed once err is set
	err    error
}

func newAsker(t Target, statement string) (*asker, error) {
	dialer := new(greetingDialer)
	pool, err := open(t, dialer)
	return &asker{statement: statement, pool: pool, dialer: dialer, tls: t.TLS}, err
}

// open prepares one connection that is held: the pool notices one that broke while it was
// idle and takes a new one.
func open(t Target, dialer *greetingDialer) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd = t.User, t.Password
	c.Net, c.Addr = "tcp", netip.AddrPortFrom(t.Address, t.Port).String()
	c.DialFunc = dialer.dial
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton-probe"
	connector, err := t.TLS.Connector(c)
	if err != nil {
		return nil, err
	}
	pool := sql.OpenDB(connector)
	pool.SetMaxOpenConns(1)
	pool.SetMaxIdleConns(1)
	return pool, nil
}

// ask returns once the server has answered, or ctx has ended. A question that
// is still open from before is waited for; it is answered now or not at all.
func (a *asker) ask(ctx context.Context) (Class, string) {
	q := a.begin()
	select {
	case <-q.done:
		return classify(q.err)
	case <-ctx.Done():
		return classify(ctx.Err())
	}
}

// begin returns the question under way, or a new one. An answer that came while
// nobody waited tells nothing of now.
func (a *asker) begin() *question {
	a.mu.Lock()
	defer a.mu.Unlock()
	if q := a.pending; q != nil {
		select {
		case <-q.done:
		default:
			return q
		}
	}

	ctx, giveUp := context.WithTimeout(context.Background(), patience)
	q := &question{giveUp: giveUp, done: make(chan struct{})}
	a.pending = q
	a.running.Go(func() {
		defer giveUp()
		defer close(q.done)
		q.err = a.put(ctx)
	})
	return q
}

// put asks and reads the whole answer. A held connection that turns out broken
// says nothing of the server yet: it is asked again over a new one.
func (a *asker) put(ctx context.Context) error {
	if a.tls != nil {
		mode := a.tls.Mode()
		if mode > a.mode {
			a.dropConnection() // it may be unverified or in plain text
		}
		a.mode = mode
	}
	before := a.pool.Stats().OpenConnections
	err := a.once(ctx)
	class, _ := classify(err)
	if class == Denied {
		// What an account may do is looked up when it logs in: a session of an expired
		// password is refused for ever.
		a.dropConnection()
	}
	if class == Refused && before > 0 && ctx.Err() == nil {
		return a.once(ctx)
	}
	return err
}

func (a *asker) once(ctx context.Context) error {
	rows, err := a.pool.QueryContext(ctx, a.statement)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
	}
	return rows.Err()
}

func (a *asker) close() {
	a.mu.Lock()
	if a.pending != nil {
		a.pending.giveUp()
	}
	a.mu.Unlock()
	a.running.Wait()
	a.pool.Close()
	a.dialer.close()
}

// dropConnection closes the held connection, so that the next statement logs in again.
func (a *asker) dropConnection() {
	a.pool.SetMaxIdleConns(0)
	a.pool.SetMaxIdleConns(1)
}
