package lab

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/test/lab/process"
)

// Servers are the database servers of the data nodes.
type Servers struct{ ground }

// serverName is under which a node's server is recorded.
func serverName(node string) string { return node + "-server" }

// writeConfig writes a node's my.cnf.
func (s *Servers) writeConfig(node string) error {
	cnf := fmt.Sprintf("%sserver_id=%d\nport=%d\ndatadir=%s\ntmpdir=%s\nsocket=%s\npid_file=%s\nlog_error=%s\n",
		s.settings(node), s.serverID(node), Port,
		s.dataDir(node), s.path(node, "tmp"), s.socket(node), s.path(node, "mysqld.pid"), s.path(node, "mysqld.log"))
	return writeFile(s.path(node, "my.cnf"), []byte(cnf), 0o640)
}

// settings are those of a node's server that do not follow from where its files are.
func (s *Servers) settings(node string) string {
	w := s.words()
	text := w.section + w.shared
	if s.Defaults {
		for _, o := range generate.ServerOptions(s.Flavor, netip.MustParseAddr(s.address(node))) {
			text += o.Name + "=" + o.Value + "\n"
		}
	} else {
		text += w.settings + "report_host=" + s.address(node) + "\n"
	}
	if s.HostNames {
		text = strings.ReplaceAll(text, "skip_name_resolve=ON\n", "") // MySQL ignores a later OFF
	}
	if s.hasServerTLS() {
		text += s.TLSSettings(node)
	}
	for _, line := range s.Settings {
		text += line + "\n"
	}
	return text
}

// Start starts a node's server unless it runs, and returns once it takes
// connections. The agent beside it calls it too, as it would a service manager.
func (s *Servers) Start(ctx context.Context, node string) error {
	up := "the server of " + node + " takes connections"
	return s.locked(node, func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()

		// One that was killed may take its time to die, and is no start that went wrong.
		p, _ := process.Recorded(s.Dir, serverName(node))
		err := Until(ctx, up, func(ctx context.Context) error {
			if !p.Alive() {
				return nil
			}
			return s.answers(ctx, node)
		})
		if err != nil || p.Alive() {
			return err
		}

		// MySQL takes one that is dead and not yet reaped for a living owner of the socket.
		if err := Unless(os.ErrNotExist, os.Remove(s.socket(node)+".lock")); err != nil {
			return fmt.Errorf("remove what a dead server has left: %w", err)
		}
		p, err = s.start(node, serverName(node), "mysqld.log",
			[]string{s.Program, "--defaults-file=" + s.path(node, "my.cnf")})
		if err != nil {
			return err
		}
		return Await(ctx, p, up, s.path(node, "mysqld.log"),
			func(ctx context.Context) error { return s.answers(ctx, node) })
	})
}

// Stop shuts a node's server down in good order.
func (s *Servers) Stop(ctx context.Context, node string) error {
	return s.locked(node, func() error { return s.stop(ctx, serverName(node), 20*time.Second) })
}

// open is Login for statements that are soon done.
func (s *Servers) open(node string) *sql.DB { return s.Login(node, 10*time.Second) }

// Login logs in to a node's server as root, over its unix socket, for statements that may
// take so long.
func (s *Servers) Login(node string, statement time.Duration) *sql.DB {
	cfg := mysql.NewConfig()
	cfg.User, cfg.Net, cfg.Addr = "root", "unix", s.socket(node)
	cfg.Timeout, cfg.ReadTimeout, cfg.WriteTimeout = 2*time.Second, statement, 2*time.Second
	cfg.InterpolateParams, cfg.MultiStatements = true, true
	cfg.Logger = &mysql.NopLogger{}
	cfg.Params = sqlbase.SessionVariables()
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		panic(fmt.Sprintf("the lab's own driver settings are wrong: %v", err))
	}
	return sql.OpenDB(connector)
}

// session logs in and runs statements. What they hold is held until the session is closed.
func (s *Servers) session(ctx context.Context, db *sql.DB, node string, statements ...string) (*sql.Conn, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("log in to the server of %s: %w", node, err)
	}
	for _, text := range statements {
		if _, err := conn.ExecContext(ctx, text); err != nil {
			return nil, errors.Join(fmt.Errorf("%s on %s: %w", text, node, err), conn.Close())
		}
	}
	return conn, nil
}

// Do runs statements on a node's server as an administrator of that host would.
func (s *Servers) Do(ctx context.Context, node string, statements ...string) error {
	db := s.open(node)
	defer db.Close()
	conn, err := s.session(ctx, db, node, statements...)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Ask reads one value from a node's server.
func (s *Servers) Ask(ctx context.Context, node, query string) (string, error) {
	db := s.open(node)
	defer db.Close()
	var v sql.NullString
	if err := db.QueryRowContext(ctx, query).Scan(&v); err != nil {
		return "", fmt.Errorf("%s on %s: %w", query, node, err)
	}
	return v.String, nil
}

func (s *Servers) answers(ctx context.Context, node string) error {
	_, err := s.Ask(ctx, node, "SELECT 1")
	return err
}

// rows reads all rows from a node's server, by the names of their columns.
func (s *Servers) rows(ctx context.Context, node, query string, args ...any) ([]map[string]string, error) {
	db := s.open(node)
	defer db.Close()
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, fmt.Errorf("%s on %s: %w", query, node, err)
	}
	defer rows.Close()
	all, err := sqlbase.ScanRows(rows)
	if err != nil {
		return nil, fmt.Errorf("%s on %s: %w", query, node, err)
	}
	return all, nil
}

// Writable returns the data nodes whose server takes writes. Servers that do
// not answer are not among them.
func (s *Servers) Writable(ctx context.Context) []string {
	var writable sync.Map
	_ = Each(s.DataNodes(), func(n string) error { // no answer is an answer
		readOnly, err := s.Ask(ctx, n, "SELECT @@read_only")
		writable.Store(n, err == nil && !sqlbase.IsReadOnly(readOnly))
		return nil
	})
	return slices.DeleteFunc(s.DataNodes(), func(n string) bool { is, _ := writable.Load(n); return is != true })
}

// WritablePrimary is the one data node whose server takes writes.
func (s *Servers) WritablePrimary(ctx context.Context) (string, error) {
	writable := s.Writable(ctx)
	if len(writable) != 1 {
		return "", fmt.Errorf("want one writable server, found %d: %v", len(writable), writable)
	}
	return writable[0], nil
}
