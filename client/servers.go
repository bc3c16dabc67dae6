package client

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Servers is a [Source] that queries read_only on the database servers. It does not depend on
// Baton, and works with any other failover tool.
//
// Servers logs in with the DSN of the connector that polls it, and receives that DSN through the
// context. A Source that wraps Servers must therefore forward the context, and should forward calls
// to Close. Without a connector, the methods of Servers return an error.
type Servers struct {
	// Addresses are all servers of the cluster, as host:port.
	Addresses []string
	// MaxLag is the highest replication lag at which a replica is used. The check needs the
	// privilege REPLICATION CLIENT (MariaDB: SLAVE MONITOR). If it is 0, lag is not checked.
	MaxLag time.Duration

	poller poller

	mu    sync.Mutex
	login *mysql.Config      // The login configuration comes from the connector.
	pools map[string]*sql.DB // Each server has a pool with one connection for polling.
}

var (
	errNoLogin      = errors.New("client: Servers has no account to log in with: use it as Options.Source, or pass on the context that your Source receives")
	errLoginRefused = errors.New("the login fails on all servers")
)

type loginKey struct{}

// withLogin returns a context that carries a connector's login configuration. Servers reads the
// configuration from the context, even if another Source wraps Servers.
func withLogin(ctx context.Context, login *mysql.Config) context.Context {
	return context.WithValue(ctx, loginKey{}, login)
}

// loadLoginFromContext stores the login configuration that ctx carries, if any, and reports whether
// s has a login configuration.
func (s *Servers) loadLoginFromContext(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if login, ok := ctx.Value(loginKey{}).(*mysql.Config); ok {
		s.login = login
	}
	return s.login != nil
}

func (s *Servers) validate() error {
	err := validateHosts("Servers.Addresses", s.Addresses, validateHostPort)
	if s.MaxLag < 0 {
		err = errors.Join(err, errors.New("Servers.MaxLag must not be negative"))
	}
	return err
}

// Primary implements [Source].
func (s *Servers) Primary(ctx context.Context) (string, error) {
	if !s.loadLoginFromContext(ctx) {
		return "", errNoLogin
	}
	var refused atomic.Int32
	at, err := queryUntilFirstSuccess(ctx, &s.poller, s.Addresses, func(ctx context.Context, at string) (string, error) {
		if err := s.checkWritable(ctx, at); err != nil {
			if isPermanentLoginError(err) {
				refused.Add(1)
			}
			return "", fmt.Errorf("%s: %w", at, err)
		}
		return at, nil
	})
	if err != nil && int(refused.Load()) == len(s.Addresses) {
		return "", fmt.Errorf("%w: %w", errLoginRefused, err)
	}
	if err != nil {
		return "", fmt.Errorf("no server accepts writes: %w", err)
	}
	return at, nil
}

// Replicas implements [Source].
func (s *Servers) Replicas(ctx context.Context) ([]string, error) {
	if !s.loadLoginFromContext(ctx) {
		return nil, errNoLogin
	}
	usable, errs := make([]bool, len(s.Addresses)), make([]error, len(s.Addresses))
	forEachServerConcurrently(s.Addresses, func(i int, at string) {
		if !errors.Is(s.checkWritable(ctx, at), errReadOnly) {
			return // Skip the primary and any server that does not respond.
		}
		if s.MaxLag == 0 {
			usable[i] = true
			return
		}
		lag, known, err := s.replicationLag(ctx, at)
		usable[i] = err == nil && known && lag <= s.MaxLag
		errs[i] = err
	})

	var found []string
	for i, at := range s.Addresses {
		if usable[i] {
			found = append(found, at)
		}
	}
	return found, errors.Join(errs...)
}

// checkWritable returns nil if the server accepts writes, errReadOnly if it is read-only, and any
// other error if it cannot be queried.
func (s *Servers) checkWritable(ctx context.Context, address string) error {
	db, err := s.pollingPool(address)
	if err != nil {
		return err
	}
	err = db.QueryRowContext(ctx, writableQuery).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return errReadOnly
	}
	return err
}

// replicationLag returns the replication lag that a server reports. known is false if replication
// is not running.
func (s *Servers) replicationLag(ctx context.Context, address string) (lag time.Duration, known bool, err error) {
	db, err := s.pollingPool(address)
	if err != nil {
		return 0, false, err
	}
	rows, err := db.QueryContext(ctx, "SHOW REPLICA STATUS")
	const erParseError = 1064
	var refused *mysql.MySQLError
	if errors.As(err, &refused) && refused.Number == erParseError { // MySQL before 8.0.22 knows only SHOW SLAVE STATUS.
		rows, err = db.QueryContext(ctx, "SHOW SLAVE STATUS")
	}
	if err != nil {
		return 0, false, fmt.Errorf("read the replication lag of server %s: %w", address, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil || !rows.Next() {
		return 0, false, errors.Join(err, rows.Err())
	}

	values := make([]sql.NullString, len(columns))
	into := make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}
	if err := rows.Scan(into...); err != nil {
		return 0, false, err
	}
	for i, name := range columns {
		if name == "Seconds_Behind_Source" || name == "Seconds_Behind_Master" {
			seconds, err := strconv.Atoi(values[i].String)
			return time.Duration(seconds) * time.Second, err == nil, nil
		}
	}
	return 0, false, nil
}

// pollingPool returns the cached pool, with one connection, that is used to poll a server.
func (s *Servers) pollingPool(server string) (*sql.DB, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if db := s.pools[server]; db != nil {
		return db, nil
	}

	cfg := s.login.Clone()
	cfg.Addr, cfg.DBName = server, "" // Select no database, because it may not exist yet.
	cfg.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(1)
	if s.pools == nil {
		s.pools = map[string]*sql.DB{}
	}
	s.pools[server] = db
	return db, nil
}

// Close implements [io.Closer]. It closes the connections that are kept for polling.
func (s *Servers) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, db := range s.pools {
		errs = append(errs, db.Close())
	}
	s.pools = nil
	return errors.Join(errs...)
}
