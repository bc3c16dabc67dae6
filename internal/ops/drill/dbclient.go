package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/convergence"
)

// dbClient connects to the database as the application does: at the same address, with a connection
// pool.
type dbClient struct {
	pool           *sql.DB
	writeStatement string
	// self is the user and host under which the server lists this client. The host may be that of a
	// proxy.
	self convergence.Login
}

// openDBClient connects to the address, and fails if it does not point to a writable server.
func openDBClient(ctx context.Context, o Options) (*dbClient, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr = o.User, o.Password.Reveal(), "tcp", o.Address
	c.TLSConfig = "preferred" // the default of the server's own client programs
	if o.CA != "" {
		verified, err := verifiedTLS(o.CA)
		if err != nil {
			return nil, err
		}
		c.TLSConfig, c.TLS = "", verified
	}
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton-drill"
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	w := &dbClient{pool: sql.OpenDB(connector), writeStatement: o.Write}
	w.pool.SetMaxIdleConns(databaseSchedule.workers)
	err = checkWithTimeout(ctx, func(ctx context.Context) error {
		var self string
		if err := w.pool.QueryRowContext(ctx, "SELECT USER()").Scan(&self); err != nil {
			return err
		}
		if i := strings.LastIndexByte(self, '@'); i >= 0 {
			w.self = convergence.Login{User: self[:i], Host: self[i+1:]}
		}
		return w.check(ctx)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s, as %s: %w", o.Address, o.User, err), w.pool.Close())
	}
	return w, nil
}

// ownConnections returns the connections of this client, as a server lists them.
func (w *dbClient) ownConnections() convergence.Login {
	own := w.self
	own.Connections = w.pool.Stats().OpenConnections
	return own
}

var errReadOnly = errors.New("the server that responded is read-only")

// check runs the operator's statement. If there is none, it checks that the server is writable.
func (w *dbClient) check(ctx context.Context) error {
	if w.writeStatement != "" {
		_, err := w.pool.ExecContext(ctx, w.writeStatement)
		return err
	}
	var readOnly bool
	if err := w.pool.QueryRowContext(ctx, "SELECT @@global.read_only").Scan(&readOnly); err != nil {
		return err
	}
	if readOnly {
		return errReadOnly
	}
	return nil
}
