package main

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/client"
	"github.com/baton-db/baton/test/lab/workload"
)

// writeMethod is one way to write the rows of an operation.
type writeMethod struct {
	name               string
	atomic, rolledBack bool
	write              func(ctx context.Context, db *sql.DB, id int64) error
}

var writeMethods = []writeMethod{
	{"procedure", false, false, func(ctx context.Context, db *sql.DB, id int64) error { return callProcedure(ctx, db, id) }},
	{"procedure on a sql.Conn", false, false, withDedicatedConn(func(ctx context.Context, c *sql.Conn, id int64) error { return callProcedure(ctx, c, id) })},
	{"script", false, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, strings.Join(insertStatements(id), "; "+workload.FillerSQL))
	}},
	{"autocommit statements", false, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return client.Retry(ctx, func(ctx context.Context) error { return exec(ctx, db, insertStatements(id)...) })
	}},
	{"transaction", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return runTransaction(ctx, db, (*sql.Tx).Commit, insertStatements(id)...)
	}},
	{"procedure in a transaction", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return runTransaction(ctx, db, (*sql.Tx).Commit, fmt.Sprintf("CALL write_parts(%d)", id))
	}},
	{"BEGIN on a sql.Conn", true, false, withDedicatedConn(func(ctx context.Context, c *sql.Conn, id int64) error {
		return exec(ctx, c, append(append([]string{"BEGIN"}, insertStatements(id)...), "COMMIT")...)
	})},
	{"BEGIN on the pool", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, append(append([]string{"BEGIN"}, insertStatements(id)...), "COMMIT")...)
	}},
	{"ROLLBACK on the pool", true, true, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, append(append([]string{"BEGIN"}, insertStatements(id)...), "ROLLBACK")...)
	}},
	{"rollback on a sql.Conn", true, true, withDedicatedConn(func(ctx context.Context, c *sql.Conn, id int64) error {
		err := runTransaction(ctx, c, (*sql.Tx).Rollback, insertStatements(id)...)
		_ = runTransaction(ctx, c, (*sql.Tx).Commit) // this would commit anything that the rollback left open
		return err
	})},
}

// writeMixed runs one writer for each write method until stop is done. Each writer has a pool of
// one connection, because Exec("BEGIN") on a pool works only then.
func writeMixed(stop context.Context, connector *client.Connector) (operations []workload.Operation) {
	var mu sync.Mutex
	var writers sync.WaitGroup
	var next atomic.Int64
	for _, k := range writeMethods {
		db := sql.OpenDB(connector) // closed with the connector
		db.SetMaxOpenConns(1)
		writers.Go(func() {
			for stop.Err() == nil {
				op := workload.Operation{ID: next.Add(1), Kind: k.name, Atomic: k.atomic, RolledBack: k.rolledBack}
				ctx, write := context.Background(), func(ctx context.Context) error { return k.write(ctx, db, op.ID) }
				var err error
				if rand.N(2) == 0 {
					err = write(ctx)
				} else {
					op.Kind += " inside Retry"
					err = client.Retry(ctx, write)
				}
				if err != nil {
					op.Error, op.MayHaveActed = err.Error(), client.MayHaveActed(err)
				}
				mu.Lock()
				operations = append(operations, op)
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	return operations
}

type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

type txBeginner interface {
	BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
}

func insertStatements(id int64) (statements []string) {
	for part := range workload.RowsPerOperation {
		statements = append(statements, fmt.Sprintf("-- name: AddPart :exec\nINSERT INTO parts VALUES (%d, %d)", id, part))
	}
	return statements
}

func callProcedure(ctx context.Context, on execer, id int64) error {
	_, err := on.ExecContext(ctx, "CALL write_parts(?)", id)
	return err
}

// exec runs statements with a random think time, so that a switchover can fall between any two.
func exec(ctx context.Context, on execer, statements ...string) error {
	for _, s := range statements {
		if _, err := on.ExecContext(ctx, s); err != nil {
			return err
		}
		time.Sleep(rand.N(10 * time.Millisecond))
	}
	return nil
}

func runTransaction(ctx context.Context, on txBeginner, end func(*sql.Tx) error, statements ...string) error {
	tx, err := on.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := exec(ctx, tx, statements...); err != nil {
		return err
	}
	return end(tx)
}

func withDedicatedConn(write func(context.Context, *sql.Conn, int64) error) func(context.Context, *sql.DB, int64) error {
	return func(ctx context.Context, db *sql.DB, id int64) error {
		c, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		return write(ctx, c, id)
	}
}
