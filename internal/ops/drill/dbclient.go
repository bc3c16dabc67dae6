package drill

import (
	"cmp"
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
	rows           *rowWriter // nil without Options.WriteTable
	// login is the user and host under which the server lists this client. The host may be that of
	// a proxy.
	login convergence.Login
}

// openDBClient connects to the address, and fails if it does not point to a writable server.
func openDBClient(ctx context.Context, o Options) (*dbClient, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr = o.User, o.Password.Reveal(), "tcp", o.Address
	c.TLSConfig = "preferred" // the default TLS mode of the mysql and mariadb clients
	if o.CA != "" {
		verified, err := tlsConfigWithCA(o.CA)
		if err != nil {
			return nil, err
		}
		c.TLSConfig, c.TLS = "", verified
	}
	c.Logger = &mysql.NopLogger{}
	c.ConnectionAttributes = "program_name:baton-drill"
	var rows *rowWriter
	if o.WriteTable != "" {
		var err error
		if rows, err = newRowWriter(o.WriteTable); err != nil {
			return nil, err
		}
		c.Params = map[string]string{"autocommit": "1"} // Without autocommit, a successful INSERT may be uncommitted.
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	w := &dbClient{pool: sql.OpenDB(connector), writeStatement: o.WriteStatement, rows: rows}
	w.pool.SetMaxIdleConns(databaseSchedule.workers)
	err = checkWithTimeout(ctx, func(ctx context.Context) error {
		var self string
		if err := w.pool.QueryRowContext(ctx, "SELECT USER()").Scan(&self); err != nil {
			return err
		}
		if i := strings.LastIndexByte(self, '@'); i >= 0 {
			w.login = convergence.Login{User: self[:i], Host: self[i+1:]}
		}
		if rows == nil {
			return w.checkWritable(ctx)
		}
		// Try all statements now, so that a missing table or privilege is found before the fault.
		_, err := rows.readRows(ctx, w.pool)
		if err = cmp.Or(err, rows.insert(ctx, w.pool), rows.deleteRows(ctx, w.pool)); err != nil {
			return fmt.Errorf("%w; %s", err, rows.describeRequirements())
		}
		rows.acknowledged = nil
		return nil
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s, as %s: %w", o.Address, o.User, err), w.pool.Close())
	}
	return w, nil
}

// currentConnections returns the user, host and number of this client's open connections, for
// comparison with the server's process list.
func (w *dbClient) currentConnections() convergence.Login {
	own := w.login
	own.Connections = w.pool.Stats().OpenConnections
	return own
}

var errReadOnly = errors.New("the server that responded is read-only")

// checkWritable inserts a row or runs the write statement that the operator supplied. Without
// either, it checks that read_only is off.
func (w *dbClient) checkWritable(ctx context.Context) error {
	if w.rows != nil {
		return w.rows.insert(ctx, w.pool)
	}
	if w.writeStatement != "" {
		_, err := w.pool.ExecContext(ctx, w.writeStatement)
		return err
	}
	return checkNotReadOnly(w.pool.QueryRowContext(ctx, readOnlyQuery))
}

const readOnlyQuery = "SELECT @@global.read_only NOT IN ('0', 'OFF')"

// checkNotReadOnly returns errReadOnly if result, the row from readOnlyQuery, shows that the server
// is read-only.
func checkNotReadOnly(result *sql.Row) error {
	var readOnly bool
	if err := result.Scan(&readOnly); err != nil {
		return err
	}
	if readOnly {
		return errReadOnly
	}
	return nil
}
