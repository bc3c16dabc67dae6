//go:build lab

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

// shortStatementTimeout is the timeout for a statement that does little work.
const shortStatementTimeout = 10 * time.Second

// tableChecksum returns the result of CHECKSUM TABLE on a node's server.
func tableChecksum(ctx context.Context, l *lab.Lab, node, table string) (string, error) {
	db := l.Servers.OpenWithTimeout(node, shortStatementTimeout)
	defer db.Close()
	var name, sum string
	err := db.QueryRowContext(ctx, "CHECKSUM TABLE "+table).Scan(&name, &sum)
	return sum, err
}

// holdSessionLock runs a locking statement on a node's server, and keeps the connection open until
// release is called.
func holdSessionLock(ctx context.Context, l *lab.Lab, node, statement string) (release func(), err error) {
	db := l.Servers.OpenWithTimeout(node, shortStatementTimeout)
	conn, err := db.Conn(ctx)
	if err == nil {
		_, err = conn.ExecContext(ctx, statement)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s on %s: %w", statement, node, err), db.Close())
	}
	return func() {
		_ = conn.Close() // fails only if the server was killed, which also releases the lock
		_ = db.Close()
	}, nil
}

// countServerStarts returns how many times a node's server has started, according to its log.
func countServerStarts(l *lab.Lab, node string) (int, error) {
	b, err := os.ReadFile(filepath.Join(l.Dir, node, "mysqld.log"))
	if err != nil {
		return 0, fmt.Errorf("count the starts of the server of %s: %w", node, err)
	}
	return strings.Count(string(b), "ready for connections"), nil
}
