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
// It logs in with the DSN of the connector that polls it. A Source that wraps it must therefore
// pass on the context that it receives, and should pass on Close. Without a connector its
// methods return an error.
type Servers struct {
	// Addresses are all servers of the cluster, as host:port.
	Addresses []string
	// MaxLag is the highest replication lag at which a replica is used. The check needs the
	// privilege REPLICATION CLIENT (MariaDB: SLAVE MONITOR). If it is 0, lag is not checked.
	MaxLag time.Duration

	mu    sync.Mutex
	login *mysql.Config      // of the connector
	open  map[string]*sql.DB // one connection each
}

var (
	errNoLogin      = errors.New("client: Servers has no account to log in with: use it as Options.Source, or pass on the context that your Source receives")
	errLoginRefused = errors.New("the login fails on all servers")
)

type loginKey struct{}

// withLogin returns a context that carries a connector's login to Servers, through any Source
// that wraps it.
func withLogin(ctx context.Context, login *mysql.Config) context.Context {
	return context.WithValue(ctx, loginKey{}, login)
}

// adoptLogin keeps the login in ctx, if there is one, and reports whether s has a login.
func (s *Servers) adoptLogin(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if login, ok := ctx.Value(loginKey{}).(*mysql.Config); ok {
		s.login = login
	}
	return s.login != nil
}

func (s *Servers) check() error {
	err := hosts("Servers.Addresses", s.Addresses, hostPort)
	if s.MaxLag < 0 {
		err = errors.Join(err, errors.New("Servers.MaxLag cannot be less than 0"))
	}
	return err
}

// Primary implements [Source].
func (s *Servers) Primary(ctx context.Context) (string, error) {
	if !s.adoptLogin(ctx) {
		return "", errNoLogin
	}
	var refused atomic.Int32
	var asked []func(context.Context) (string, error)
	for _, at := range s.Addresses {
		asked = append(asked, func(ctx context.Context) (string, error) {
			if err := s.writes(ctx, at); err != nil {
				if final(err) {
					refused.Add(1)
				}
				return "", fmt.Errorf("%s: %w", at, err)
			}
			return at, nil
		})
	}

	at, err := first(ctx, asked)
	if err != nil && int(refused.Load()) == len(asked) {
		return "", fmt.Errorf("%w: %w", errLoginRefused, err)
	}
	if err != nil {
		return "", fmt.Errorf("none of the servers takes writes: %w", err)
	}
	return at, nil
}

// Replicas implements [Source].
func (s *Servers) Replicas(ctx context.Context) ([]string, error) {
	if !s.adoptLogin(ctx) {
		return nil, errNoLogin
	}
	follows, errs := make([]bool, len(s.Addresses)), make([]error, len(s.Addresses))
	inParallel(s.Addresses, func(i int, at string) {
		if !errors.Is(s.writes(ctx, at), errReadOnly) {
			return // the primary, or a server that does not respond
		}
		if s.MaxLag == 0 {
			follows[i] = true
			return
		}
		lag, known, err := s.lag(ctx, at)
		follows[i] = err == nil && known && lag <= s.MaxLag
		errs[i] = err
	})

	var found []string
	for i, at := range s.Addresses {
		if follows[i] {
			found = append(found, at)
		}
	}
	return found, errors.Join(errs...)
}

// writes says why a server does not take them.
func (s *Servers) writes(ctx context.Context, at string) error {
	db, err := s.at(at)
	if err != nil {
		return err
	}
	err = db.QueryRowContext(ctx, takesWrites).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return errReadOnly
	}
	return err
}

// lag is how far a server is behind, as far as it knows: it does not if it stands still.
func (s *Servers) lag(ctx context.Context, at string) (lag time.Duration, known bool, err error) {
	db, err := s.at(at)
	if err != nil {
		return 0, false, err
	}
	rows, err := db.QueryContext(ctx, "SHOW REPLICA STATUS")
	if err != nil {
		return 0, false, fmt.Errorf("how far %s is behind: %w", at, err)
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

// at returns the connection that is kept for questions to a server.
func (s *Servers) at(server string) (*sql.DB, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if db := s.open[server]; db != nil {
		return db, nil
	}

	cfg := s.login.Clone()
	cfg.Addr, cfg.DBName = server, "" // which may not be there yet
	cfg.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(1)
	if s.open == nil {
		s.open = map[string]*sql.DB{}
	}
	s.open[server] = db
	return db, nil
}

// Close implements [io.Closer]. It closes the connections that are kept for polling.
func (s *Servers) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, db := range s.open {
		errs = append(errs, db.Close())
	}
	s.open = nil
	return errors.Join(errs...)
}
