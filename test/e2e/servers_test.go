package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab"
)

// soonDone is how long a statement may take that has little to do.
const soonDone = 10 * time.Second

// checksum is that of a table's rows on a node's server.
func checksum(ctx context.Context, l *lab.Lab, node, table string) (string, error) {
	db := l.Servers.Login(node, soonDone)
	defer db.Close()
	var name, sum string
	err := db.QueryRowContext(ctx, "CHECKSUM TABLE "+table).Scan(&name, &sum)
	return sum, err
}

// keep runs a statement on a node's server, over a connection that stays open
// until release is called: for a lock.
func keep(ctx context.Context, l *lab.Lab, node, statement string) (release func(), err error) {
	db := l.Servers.Login(node, soonDone)
	conn, err := db.Conn(ctx)
	if err == nil {
		_, err = conn.ExecContext(ctx, statement)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s on %s: %w", statement, node, err), db.Close())
	}
	return func() {
		_ = conn.Close() // a server that was killed has let go already
		_ = db.Close()
	}, nil
}

// starts is how often a node's server has been started.
func starts(l *lab.Lab, node string) (int, error) {
	b, err := os.ReadFile(filepath.Join(l.Dir, node, "mysqld.log"))
	if err != nil {
		return 0, fmt.Errorf("count the starts of the server of %s: %w", node, err)
	}
	return strings.Count(string(b), "ready for connections"), nil
}
