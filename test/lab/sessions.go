package lab

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Sessions are what somebody holds at a server, until he lets go.
type Sessions struct {
	ground
	servers *Servers
}

// What can be held at a server.
const (
	HoldReadLock    = "read-lock"
	HoldMetadata    = "metadata-lock"
	HoldConnections = "connections"
)

// holderName is under which the process that holds something at a node's server
// is recorded.
func holderName(node string) string { return node + "-holder" }

// readyFile is there once that process holds it.
func (s *Sessions) readyFile(node string) string { return s.path(node, holderName(node)+".ready") }

// hold has a process of its own hold sessions at a node's server, until letGo,
// and waits until it does.
func (s *Sessions) hold(what string) act {
	return func(ctx context.Context, node string) error {
		if err := Unless(os.ErrNotExist, os.Remove(s.readyFile(node))); err != nil {
			return fmt.Errorf("hold %s at %s: %w", what, node, err)
		}
		log := holderName(node) + ".log"
		p, err := s.start(node, holderName(node), log,
			[]string{s.Binary, "lab", "server", "hold", node, what, "--dir", s.Dir, "--name", s.Name})
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return Await(ctx, p, "somebody holds "+what+" at "+node, s.path(node, log), func(context.Context) error {
			_, err := os.Stat(s.readyFile(node))
			return err
		})
	}
}

func (s *Sessions) letGo(ctx context.Context, node string) error {
	return s.kill(ctx, holderName(node))
}

// Hold holds something at a node's server until ctx ends: it is the process that
// a fault starts.
func (s *Sessions) Hold(ctx context.Context, node, what string) (err error) {
	switch what {
	case HoldReadLock:
		_, err = s.servers.session(ctx, s.servers.open(node), node, "FLUSH TABLES WITH READ LOCK")
	case HoldMetadata:
		err = s.holdMetadata(ctx, node)
	case HoldConnections:
		return s.holdConnections(ctx, node)
	default:
		err = fmt.Errorf("%q cannot be held", what)
	}
	if err != nil {
		return err
	}
	if err := writeFile(s.readyFile(node), nil, 0o640); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func (s *Sessions) holdMetadata(ctx context.Context, node string) error {
	db := s.servers.open(node)
	if _, err := s.servers.session(ctx, db, node, "START TRANSACTION",
		"DO (SELECT COUNT(*) FROM (SELECT 1 FROM app.writes LIMIT 1) one)"); err != nil {
		return err
	}
	go db.ExecContext(ctx, "LOCK TABLES app.writes WRITE") //nolint:errcheck // it waits until this process ends
	return Until(ctx, "LOCK TABLES waits", func(ctx context.Context) error {
		waits, err := s.servers.Ask(ctx, node, "SELECT COUNT(*) FROM information_schema.processlist "+
			"WHERE state = 'Waiting for table metadata lock' AND info LIKE 'LOCK TABLES%'")
		if err == nil && waits == "0" {
			err = errors.New("it does not yet")
		}
		return err
	})
}

// holdConnections takes every connection, again and again, as the application.
func (s *Sessions) holdConnections(ctx context.Context, node string) error {
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr = appUser, s.Secrets.App, "unix", s.socket(node)
	cfg.Timeout, cfg.Logger = 2*time.Second, &mysql.NopLogger{}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return fmt.Errorf("take the connections of %s: %w", node, err)
	}
	clients := sql.OpenDB(connector)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for taken := false; ; {
		_, err := clients.Conn(ctx)
		const tooMany, tooManyOfUser = 1040, 1203
		var refused *mysql.MySQLError
		switch {
		case err == nil:
			continue
		case ctx.Err() != nil:
			return nil
		case !errors.As(err, &refused) || refused.Number != tooMany && refused.Number != tooManyOfUser:
			return fmt.Errorf("take the connections of %s: %w", node, err)
		}

		if !taken {
			taken = true
			if err := writeFile(s.readyFile(node), nil, 0o640); err != nil {
				return err
			}
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}
