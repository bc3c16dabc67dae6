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

// way is the application's own way to the database, as a program with a pool goes it.
type way struct {
	pool  *sql.DB
	write string
	// self is who we are to the server: a proxy's address, maybe.
	self convergence.Login
}

// openWay connects, and fails if the way does not lead to a server that takes writes.
func openWay(ctx context.Context, o Options) (*way, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr = o.User, o.Password.Reveal(), "tcp", o.Address
	c.TLSConfig = "preferred" // as the server's own client programs do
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
	w := &way{pool: sql.OpenDB(connector), write: o.Write}
	w.pool.SetMaxIdleConns(databasePace.askers)
	err = once(ctx, func(ctx context.Context) error {
		var self string
		if err := w.pool.QueryRowContext(ctx, "SELECT USER()").Scan(&self); err != nil {
			return err
		}
		if i := strings.LastIndexByte(self, '@'); i >= 0 {
			w.self = convergence.Login{User: self[:i], Host: self[i+1:]}
		}
		return w.ask(ctx)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s, as %s: %w", o.Address, o.User, err), w.pool.Close())
	}
	return w, nil
}

// connections are our own, as a server lists them.
func (w *way) connections() convergence.Login {
	own := w.self
	own.Connections = w.pool.Stats().OpenConnections
	return own
}

var errReadOnly = errors.New("a server answers that takes no writes")

// ask has the server do what the person wants of it.
func (w *way) ask(ctx context.Context) error {
	if w.write != "" {
		_, err := w.pool.ExecContext(ctx, w.write)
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
