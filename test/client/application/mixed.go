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

// kind is one way to write the rows of an operation.
type kind struct {
	name               string
	atomic, rolledBack bool
	write              func(ctx context.Context, db *sql.DB, id int64) error
}

var kinds = []kind{
	{"procedure", false, false, func(ctx context.Context, db *sql.DB, id int64) error { return call(ctx, db, id) }},
	{"procedure on a sql.Conn", false, false, onConn(func(ctx context.Context, c *sql.Conn, id int64) error { return call(ctx, c, id) })},
	{"script", false, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, strings.Join(inserts(id), "; "+workload.Filler))
	}},
	{"autocommit statements", false, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return client.Retry(ctx, func(ctx context.Context) error { return exec(ctx, db, inserts(id)...) })
	}},
	{"transaction", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return transact(ctx, db, (*sql.Tx).Commit, inserts(id)...)
	}},
	{"procedure in a transaction", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return transact(ctx, db, (*sql.Tx).Commit, fmt.Sprintf("CALL write_parts(%d)", id))
	}},
	{"BEGIN on a sql.Conn", true, false, onConn(func(ctx context.Context, c *sql.Conn, id int64) error {
		return exec(ctx, c, append(append([]string{"BEGIN"}, inserts(id)...), "COMMIT")...)
	})},
	{"BEGIN on the pool", true, false, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, append(append([]string{"BEGIN"}, inserts(id)...), "COMMIT")...)
	}},
	{"ROLLBACK on the pool", true, true, func(ctx context.Context, db *sql.DB, id int64) error {
		return exec(ctx, db, append(append([]string{"BEGIN"}, inserts(id)...), "ROLLBACK")...)
	}},
	{"rollback on a sql.Conn", true, true, onConn(func(ctx context.Context, c *sql.Conn, id int64) error {
		err := transact(ctx, c, (*sql.Tx).Rollback, inserts(id)...)
		_ = transact(ctx, c, (*sql.Tx).Commit) // it would commit whatever the rollback has left
		return err
	})},
}

// writeMixed runs one writer for each kind until stop ends. Each has a pool of one connection,
// which is the only way in which Exec("BEGIN") on a pool works.
func writeMixed(stop context.Context, connector *client.Connector) (operations []workload.Operation) {
	var mu sync.Mutex
	var writers sync.WaitGroup
	var next atomic.Int64
	for _, k := range kinds {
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

type beginner interface {
	BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
}

func inserts(id int64) (statements []string) {
	for part := range workload.Parts {
		statements = append(statements, fmt.Sprintf("-- name: AddPart :exec\nINSERT INTO parts VALUES (%d, %d)", id, part))
	}
	return statements
}

func call(ctx context.Context, on execer, id int64) error {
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

func transact(ctx context.Context, on beginner, end func(*sql.Tx) error, statements ...string) error {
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

func onConn(write func(context.Context, *sql.Conn, int64) error) func(context.Context, *sql.DB, int64) error {
	return func(ctx context.Context, db *sql.DB, id int64) error {
		c, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		return write(ctx, c, id)
	}
}
