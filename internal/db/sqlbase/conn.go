package sqlbase

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Link is one open connection.
type Link struct {
	Conn *sql.Conn
	ID   uint64 // the server's number for it
	PID  int    // the process at the other end; 0 if unknown

	user string
	pool *sql.DB
}

// Close ends the connection.
func (l *Link) Close() error { return errors.Join(l.Conn.Close(), l.pool.Close()) }

// dial opens a connection, for as long as ctx lasts.
type dial func(ctx context.Context) (*Link, error)

// DialAgent opens a connection as the agent's account, for a statement that lasts.
func (s *Server) DialAgent(ctx context.Context) (*Link, error) {
	return s.dialer(s.Agent, false, nil)(ctx)
}

// DialWriter opens a connection as the account of probes and markers.
func (s *Server) DialWriter(ctx context.Context) (*Link, error) {
	return s.dialer(s.Writer, false, nil)(ctx)
}

// ours are variables that every connection of Baton's sets, whatever the server has as its
// default: those on which the meaning of a statement depends, or how much it answers.
var ours = map[string]string{
	"autocommit":           "1",
	"completion_type":      "0",
	"sql_mode":             "'STRICT_ALL_TABLES'",
	"character_set_client": "utf8mb4", "character_set_connection": "utf8mb4", "character_set_results": "utf8mb4",
	"sql_select_limit": "18446744073709551615",
	"sql_big_selects":  "1",
	"sql_safe_updates": "0",
	"sql_auto_is_null": "0",
}

// Settings are those of a connection that only asks.
func Settings() map[string]string { return maps.Clone(ours) }

// transactions are set by a statement, as the flavors call the variables differently.
const transactions = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE"

// dialer connects over the unix socket, and where the slots are used up over
// the extra port. settings come on top of those of the dialect.
func (s *Server) dialer(account db.Account, several bool, settings map[string]string) dial {
	all := Settings()
	all["wait_timeout"] = "31536000" // held connections are idle for long
	all["lock_wait_timeout"] = "5"
	maps.Copy(all, s.dialect.Settings)
	maps.Copy(all, settings)
	return func(ctx context.Context) (l *Link, err error) {
		defer func() { err = refusedTo(account.User, err) }()
		account := s.current(account)
		l, err = connect(ctx, account, several, all, "unix", s.Socket, nil)
		if err != nil && s.ExtraPort != 0 && Verdict(err) == db.VerdictTooManyConnections {
			extra := net.JoinHostPort("127.0.0.1", fmt.Sprint(s.ExtraPort))
			if l, extraErr := connect(ctx, account, several, all, "tcp", extra, s.TLS); extraErr == nil {
				return l, nil
			}
			return nil, err // what is wrong is that no slot is left
		}
		if Code(err) == ErUnknownVariable {
			return nil, s.unknown(ctx, account, err)
		}
		return l, err
	}
}

// current returns the account with the password that is in force now.
func (s *Server) current(account db.Account) db.Account {
	if s.Passwords == nil {
		return account
	}
	agent, writer := s.Passwords()
	if account.Password = writer; account.User == s.Agent.User {
		account.Password = agent
	}
	return account
}

// unknown says why a server does not know a variable of the dialect: mostly that
// it is of another flavor.
func (s *Server) unknown(ctx context.Context, account db.Account, why error) error {
	l, err := connect(ctx, account, false, nil, "unix", s.Socket, nil)
	if err != nil {
		return why
	}
	defer l.Close()
	if err := s.dialect.speaksWith(ctx, l); err != nil {
		return err
	}
	return why
}

func driverConfig(account db.Account, network, address string) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Passwd = account.User, account.Password
	c.Net, c.Addr = network, address
	c.InterpolateParams = true
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton"
	return c
}

// connect opens one connection; several lets it run several statements at once.
func connect(ctx context.Context, account db.Account, several bool, settings map[string]string, network,
	address string, tls *dbtls.Client) (*Link, error) {
	l := &Link{user: account.User}
	c := driverConfig(account, network, address)
	c.MultiStatements = several
	c.Params = settings
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		nc, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if err == nil {
			l.PID = peerPID(nc)
		}
		return nc, err
	}

	connector, err := tls.Connector(c)
	if err != nil {
		return nil, fmt.Errorf("connect to %s as %s: %w", address, account.User, err)
	}
	l.pool = sql.OpenDB(connector)
	l.pool.SetMaxOpenConns(1)
	if l.Conn, err = l.pool.Conn(ctx); err != nil {
		l.pool.Close()
		return nil, fmt.Errorf("connect to %s as %s: %w", address, account.User, err)
	}
	if err = l.Exec(ctx, transactions); err == nil {
		err = l.Conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&l.ID)
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("connect to %s as %s: %w", address, account.User, err)
	}
	return l, nil
}

// peerPID returns the process that listens on the other end of a unix socket.
func peerPID(nc net.Conn) (pid int) {
	u, ok := nc.(*net.UnixConn)
	if !ok {
		return 0
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
	})
	return pid
}

// Shared is a connection that is kept, used by one caller at a time, and opened
// again after it broke.
type Shared struct {
	dial dial
	turn chan struct{} // holds one token while nobody uses the link

	mu     sync.Mutex
	link   *Link
	closed bool
}

func newShared(d dial) *Shared {
	h := &Shared{dial: d, turn: make(chan struct{}, 1)}
	h.turn <- struct{}{}
	return h
}

// Use calls f with the connection. The connection is dropped if f returns an
// error that the server did not send, since nobody knows its state then; and as
// a held one that broke says nothing of the server yet, f is called once more
// with a new one.
func (h *Shared) Use(ctx context.Context, f func(*Link) error) error {
	select {
	case <-h.turn:
	case <-ctx.Done():
		return fmt.Errorf("wait for the connection: %w", ctx.Err())
	}

	defer func() { h.turn <- struct{}{} }()
	for {
		l, fresh, err := h.open(ctx)
		if err != nil {
			return err
		}
		err = refusedTo(l.user, f(l))
		if Verdict(err) == db.VerdictDenied {
			h.drop() // what an account may do is looked up when it logs in
			return err
		}
		if !Breaks(err) {
			return err
		}
		h.drop()
		if fresh || ctx.Err() != nil {
			return err
		}
	}
}

func (h *Shared) open(ctx context.Context) (l *Link, fresh bool, err error) {
	h.mu.Lock()
	l, closed := h.link, h.closed
	h.mu.Unlock()
	switch {
	case closed:
		return nil, false, errClosed
	case l != nil:
		return l, false, nil
	}

	if l, err = h.dial(ctx); err != nil {
		return nil, true, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		l.Close()
		return nil, true, errClosed
	}
	h.link = l
	return l, true, nil
}

var errClosed = errors.New("closed by Baton")

func (h *Shared) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.link != nil {
		h.link.Close()
		h.link = nil
	}
}

func (h *Shared) close() error {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.drop()
	return nil
}

// Rows reads the rest of a result as text, each row by the names of its columns.
func Rows(r *sql.Rows) ([]map[string]string, error) {
	names, err := r.Columns()
	if err != nil {
		return nil, err
	}
	values := make([]sql.NullString, len(names))
	into := make([]any, len(names))
	for i := range values {
		into[i] = &values[i]
	}
	var all []map[string]string
	for r.Next() {
		if err := r.Scan(into...); err != nil {
			return nil, err
		}
		row := make(map[string]string, len(names))
		for i, n := range names {
			row[n] = values[i].String
		}
		all = append(all, row)
	}
	return all, r.Err()
}

// Query runs one statement and returns its rows as text.
func (l *Link) Query(ctx context.Context, q string, args ...any) ([]map[string]string, error) {
	r, err := l.Conn.QueryContext(ctx, q, args...)
	if err != nil {
		return nil, redactOwn(err)
	}
	defer r.Close()
	rows, err := Rows(r)
	return rows, redactOwn(err)
}

// Exec runs one statement.
func (l *Link) Exec(ctx context.Context, q string, args ...any) error {
	_, err := l.Conn.ExecContext(ctx, q, args...)
	return redactOwn(err)
}

// Value reads the only value of a query.
func (l *Link) Value(ctx context.Context, q string, args ...any) (string, error) {
	var v sql.NullString
	err := l.Conn.QueryRowContext(ctx, q, args...).Scan(&v)
	return v.String, redactOwn(err)
}
