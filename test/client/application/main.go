// Command application writes through the Go connector for the lab tests. Its argument is a
// workload.Config as JSON. When its standard input ends, it prints a workload.Report.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/client"
	"github.com/baton-db/baton/test/lab/workload"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "pass the configuration as JSON")
		os.Exit(2)
	}
	var p workload.Config
	var w workload.Report
	err := json.Unmarshal([]byte(os.Args[1]), &p)
	if err == nil {
		w, err = run(p, os.Stdin)
	}
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(w)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run writes rows until in is closed.
func run(p workload.Config, in io.Reader) (w workload.Report, _ error) {
	var mu sync.Mutex
	connector, err := client.NewConnector(client.Options{DSN: p.DSN, Source: &client.Agents{Hosts: p.Hosts, Port: p.Port},
		OnEvent: func(e client.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Kind != client.SentAgain {
				w.Events = append(w.Events, fmt.Sprintf("%s %s to %s, %d closed, took %s: %v", e.Kind, e.From, e.To, e.Closed, e.Took, e.Err))
			}
		}})
	if err != nil {
		return w, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, in)
	}()
	if p.Mixed {
		return workload.Report{Operations: writeMixed(ctx, connector)}, nil
	}

	var writers sync.WaitGroup
	var next atomic.Int64
	for i := range 6 {
		writers.Go(func() {
			for ctx.Err() == nil {
				id := next.Add(1)
				if i%2 == 0 {
					server, err := insertInTransaction(db, id)
					mu.Lock()
					switch {
					case err == nil:
						w.Transactional = append(w.Transactional, id)
						recordAck(&w, server)
					case client.MayHaveActed(err):
						w.Uncertain = append(w.Uncertain, id)
					default:
						w.Errors = append(w.Errors, err.Error())
					}
					mu.Unlock()
				} else {
					_, err := db.ExecContext(client.Idempotent(context.Background()), "INSERT IGNORE INTO often VALUES (?)", id)
					mu.Lock()
					if err == nil {
						w.Idempotent = append(w.Idempotent, id)
					} else {
						w.Errors = append(w.Errors, err.Error())
					}
					mu.Unlock()
				}

				time.Sleep(2 * time.Millisecond)
			}
		})
	}
	writers.Wait()
	err = db.Close() // after this, no event changes w
	return w, err
}

func recordAck(w *workload.Report, server int) {
	if n := len(w.Acks); n == 0 || w.Acks[n-1].Server != server {
		w.Acks = append(w.Acks, workload.Ack{Server: server, At: time.Now()})
	}
}

// insertInTransaction inserts a row in a transaction and returns the ID of the server that
// committed it.
func insertInTransaction(db *sql.DB, id int64) (server int, err error) {
	err = client.Retry(context.Background(), func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := tx.QueryRowContext(ctx, "SELECT @@server_id").Scan(&server); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO once VALUES (?)", id); err != nil {
			return err
		}
		return tx.Commit()
	})
	return server, err
}
