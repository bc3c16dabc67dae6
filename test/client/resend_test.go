package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/client"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
)

// pauseStatement blocks until [fixture.runWithFault] has injected its fault.
const pauseStatement = "DO GET_LOCK('pause', 60) + RELEASE_LOCK('pause')"

// fixture has two writable servers without replication, so each one contains exactly what was sent
// to it. The source reports the second one only after the connector has seen a failure on the
// first.
type fixture struct {
	*testing.T
	*serverPair
	old, next *dbtest.Server
	db        *sql.DB
}

func newFixture(t *testing.T, p *serverPair, parameters string) *fixture {
	t.Helper()
	f := &fixture{T: t, serverPair: p, old: p.servers[0], next: p.servers[1]}
	f.disconnect()
	for _, s := range p.servers {
		s.Exec(t, "SET GLOBAL read_only = 0", "DELETE FROM app.log", "DELETE FROM app.plain")
	}
	p.setPrimary(f.old)
	f.db = openDB(t, client.Options{DSN: dsn + "?multiStatements=true" + parameters, Source: p, OnEvent: func(e client.Event) {
		if e.Kind == client.SentAgain || e.Kind == client.Lost {
			p.setPrimary(f.next)
		}
	}})
	f.db.SetMaxOpenConns(1)
	f.must(f.db.Ping())
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

func (f *fixture) exec(on execer, queries ...string) {
	f.Helper()
	for _, query := range queries {
		_, err := on.ExecContext(f.Context(), query)
		f.must(err)
	}
}

func (f *fixture) demote() { f.old.Exec(f, "SET GLOBAL read_only = 1") }

// fence makes the old primary read-only and ends its sessions, as a failover does.
func (f *fixture) fence() {
	f.demote()
	f.disconnect()
}

// disconnect kills the application's sessions on the old primary.
func (f *fixture) disconnect() {
	const session = "SELECT id FROM information_schema.processlist WHERE user = 'app' LIMIT 1"
	for id := f.old.QueryValue(f, session); id != "NULL"; id = f.old.QueryValue(f, session) {
		admin := f.old.Client(f, "admin", "secret")
		_, _ = admin.Exec("KILL " + id) // the session may have ended already
		f.must(admin.Close())
		f.old.WaitForValue(f, "0", "SELECT COUNT(*) FROM information_schema.processlist WHERE id = "+id)
	}
}

// runWithFault runs a request that contains pauseStatement, and injects a fault while the request
// is blocked there.
func (f *fixture) runWithFault(fault func(), request func() error) error {
	f.Helper()
	admin := f.old.Client(f, "admin", "secret")
	admin.SetMaxOpenConns(1)
	f.exec(admin, "DO GET_LOCK('pause', 60)")
	done := make(chan error, 1)
	go func() { done <- request() }()
	f.old.WaitForValue(f, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'")
	fault()
	f.must(admin.Close())
	return <-done
}

// wantRows compares the rows of a table on both servers, as "old|next".
func (f *fixture) wantRows(table, want string) {
	f.Helper()
	query := "SELECT COALESCE(GROUP_CONCAT(n ORDER BY n), '') FROM app." + table
	if got := f.old.QueryValue(f, query) + "|" + f.next.QueryValue(f, query); got != want {
		f.Errorf("%s has the rows %s, want %s", table, got, want)
	}
}

func (f *fixture) wantError(err error, acted bool) {
	f.Helper()
	var failure *client.Error
	if !errors.As(err, &failure) || failure.MayHaveActed != acted || client.MayHaveActed(err) != acted {
		f.Errorf("got %T %v, want a client.Error with MayHaveActed %t", err, err, acted)
	}
}

// retryTransaction runs the statements first and last as a transaction inside Retry. The first
// attempt injects the fault between them.
func (f *fixture) retryTransaction(fault func(), first, last string) error {
	return client.Retry(f.Context(), func(ctx context.Context) error {
		tx, err := f.db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, first); err != nil {
			return err
		}
		fault()
		fault = func() {}
		if last != "" {
			if _, err := tx.ExecContext(ctx, last); err != nil {
				return err
			}
		}
		return tx.Commit()
	})
}

func insert(n int) string { return fmt.Sprintf("INSERT INTO log VALUES (%d)", n) }

// readAll returns the first error of a query or of one of its result sets.
func readAll(rows *sql.Rows, err error) error {
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() || rows.NextResultSet() {
	}
	return rows.Err()
}

func TestConnector_ResendsRequestOnlyIfSafe(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			p := newServerPairOf(t, flavorName)
			for _, s := range p.servers {
				s.Exec(t, "SET GLOBAL read_only = 0", "CREATE USER admin@'%' IDENTIFIED BY 'secret'", "GRANT ALL ON *.* TO admin@'%'",
					"GRANT ALL ON app.* TO app@'%'", "CREATE TABLE app.log (n INT) ENGINE=InnoDB", "CREATE TABLE app.plain (n INT) ENGINE=MyISAM")
				for name, body := range map[string]string{
					"two(a INT)":    insert(1) + ";" + pauseStatement + ";" + insert(2),
					"with_rows()":   insert(1) + "; SELECT 1;" + pauseStatement + ";" + insert(2),
					"fails()":       insert(1) + "; SIGNAL SQLSTATE '45000'",
					"commits()":     insert(1) + "; COMMIT; START TRANSACTION",
					"leaves_open()": "START TRANSACTION;" + insert(1),
					"one()":         insert(1),
				} {
					s.Exec(t, "CREATE PROCEDURE app."+name+" SQL SECURITY INVOKER BEGIN "+body+"; END")
				}
			}
			run := func(name, parameters string, test func(*fixture)) {
				t.Run(name, func(t *testing.T) { test(newFixture(t, p, parameters)) })
			}
			testPartialRequests(run, flavorName)
			testSingleStatements(run)
			testRejectionByWritableServer(run)
			testTransactions(run)
			testRetry(run, flavorName)
			testIdempotent(run)
			testAdvisedDSN(run)
		})
	}
}

type subtestRunner func(name, parameters string, test func(*fixture))

// testPartialRequests makes the server read-only after the first commit of a request.
func testPartialRequests(run subtestRunner, flavorName string) {
	script := insert(1) + ";" + pauseStatement + ";" + insert(2)
	exec := func(query string, args ...any) func(context.Context, *sql.DB) error {
		return func(ctx context.Context, db *sql.DB) error {
			_, err := db.ExecContext(ctx, query, args...)
			return err
		}
	}
	requests := map[string]func(context.Context, *sql.DB) error{
		"procedure":                exec("CALL two(1)"),
		"procedure with arguments": exec("CALL two(?)", 1),
		"executable comment":       exec("/*! CALL two(1) */"),
		"script":                   exec(script),
		"EXECUTE":                  exec("EXECUTE prepared_call"),
		"prepared procedure": func(ctx context.Context, db *sql.DB) error {
			s, err := db.PrepareContext(ctx, "CALL two(?)")
			if err == nil {
				defer s.Close()
				_, err = s.ExecContext(ctx, 1)
			}
			return err
		},
		"query":            func(ctx context.Context, db *sql.DB) error { return readAll(db.QueryContext(ctx, "CALL two(1)")) },
		"later result set": func(ctx context.Context, db *sql.DB) error { return readAll(db.QueryContext(ctx, "CALL with_rows()")) },
		"closing the rows": func(ctx context.Context, db *sql.DB) error {
			return db.QueryRowContext(ctx, "CALL with_rows()").Scan(new(int))
		},
	}
	if flavorName == flavor.MariaDB {
		requests["compound statement"] = exec("BEGIN NOT ATOMIC " + script + "; END")
	}
	for name, request := range requests {
		run(name, "", func(f *fixture) {
			if name == "EXECUTE" {
				f.exec(f.db, "PREPARE prepared_call FROM 'CALL two(1)'")
			}
			f.wantError(f.runWithFault(f.demote, func() error {
				return client.Retry(f.Context(), func(ctx context.Context) error { return request(ctx, f.db) })
			}), true)
			f.wantRows("log", "1|")
		})
	}

	run("DDL", "", func(f *fixture) {
		f.demote()
		f.wantError(exec("CREATE TABLE made (n INT)")(f.Context(), f.db), true)
	})
	run("server error after a commit", "", func(f *fixture) {
		err := exec("CALL fails()")(f.Context(), f.db)
		if _, ok := err.(*mysql.MySQLError); !ok || !client.MayHaveActed(err) {
			f.Errorf("got %T %v with MayHaveActed %t", err, err, client.MayHaveActed(err))
		}
		f.wantRows("log", "1|")
		f.demote()
		f.exec(f.db, insert(2))
		f.wantRows("log", "1|2")
	})
}

// testSingleStatements checks that statements that certainly did not run are still resent.
func testSingleStatements(run subtestRunner) {
	run("single statement after a procedure", "", func(f *fixture) {
		f.exec(f.db, "CALL one()")
		f.demote()
		f.exec(f.db, "-- name: Add :exec\n"+insert(2)+";")
		f.wantRows("log", "1|2")
	})
	run("single statement on MyISAM", "", func(f *fixture) {
		f.demote()
		f.exec(f.db, "INSERT INTO plain VALUES (1), (2)")
		f.wantRows("plain", "|1,2")
	})
	run("prepared statements", "", func(f *fixture) {
		first, err := f.db.Prepare("INSERT INTO log VALUES (?)")
		f.must(err)
		second, err := f.db.Prepare("INSERT INTO log VALUES (? + 10)")
		f.must(err)
		f.demote()
		for _, s := range []*sql.Stmt{first, second} {
			_, err = s.Exec(1)
			f.must(errors.Join(err, s.Close()))
		}
		f.wantRows("log", "|1,11")
	})
}

func testTransactions(run subtestRunner) {
	for name, tt := range map[string]struct {
		parameters string
		begin      []string
	}{
		"BEGIN":                 {"", []string{"BEGIN", insert(1)}},
		"BEGIN alone":           {"", []string{"BEGIN"}},
		"SET autocommit":        {"", []string{"SET autocommit = 0", insert(1)}},
		"autocommit in the DSN": {"&autocommit=0", []string{insert(1)}},
	} {
		for fault, inject := range map[string]func(*fixture){"read-only": (*fixture).demote, "lost": (*fixture).fence} {
			run(name+" on the pool, "+fault, tt.parameters, func(f *fixture) {
				f.exec(f.db, tt.begin...)
				inject(f)
				_, err := f.db.ExecContext(client.Idempotent(f.Context()), insert(2))
				f.wantError(err, false)
				f.wantRows("log", "|")
			})
		}
	}

	run("transaction left open by a procedure", "", func(f *fixture) {
		f.exec(f.db, "CALL leaves_open()")
		f.demote()
		_, err := f.db.Exec(insert(2))
		f.wantError(err, true)
		f.wantRows("log", "|")
	})
	run("rollback on a sql.Conn", "", func(f *fixture) {
		conn, err := f.db.Conn(f.Context())
		f.must(err)
		defer conn.Close()
		tx, err := conn.BeginTx(f.Context(), nil)
		f.must(err)
		f.exec(tx, insert(1))
		f.demote()
		_, err = tx.Exec(insert(2))
		f.wantError(err, false)
		f.must(tx.Rollback())

		f.old.Exec(f, "SET GLOBAL read_only = 0")
		if tx, err = conn.BeginTx(f.Context(), nil); err == nil {
			f.must(tx.Commit())
		}
		f.wantRows("log", "|")
	})
	run("session state on a sql.Conn", "", func(f *fixture) {
		conn, err := f.db.Conn(f.Context())
		f.must(err)
		defer conn.Close()
		f.exec(conn, "SET @n = 1")
		f.demote()
		_, err = conn.ExecContext(f.Context(), "INSERT INTO log VALUES (COALESCE(@n, 0))")
		f.wantError(err, false)
		f.wantRows("log", "|")
	})
}

func testRetry(run subtestRunner, flavorName string) {
	for fault, inject := range map[string]func(*fixture){"read-only": (*fixture).demote, "lost": (*fixture).fence} {
		run("Retry with comments, "+fault, "", func(f *fixture) {
			f.must(f.retryTransaction(func() { inject(f) }, "/* first */ "+insert(1), "-- name: Add :exec\n"+insert(2)))
			f.wantRows("log", "|1,2")
		})
		run("Retry after a procedure that commits, "+fault, "", func(f *fixture) {
			f.wantError(f.retryTransaction(func() { inject(f) }, "CALL commits()", insert(2)), true)
			f.wantRows("log", "1|")
		})
		run("Retry after a write to MyISAM, "+fault, "", func(f *fixture) {
			f.wantError(f.retryTransaction(func() { inject(f) }, "INSERT INTO plain VALUES (1)", insert(2)), true)
			f.wantRows("plain", "1|")
		})
	}

	run("Retry of a rejected commit", "", func(f *fixture) {
		f.must(f.retryTransaction(f.demote, insert(1), ""))
		f.wantRows("log", "|1")
	})
	run("Retry after an autocommit statement", "", func(f *fixture) {
		f.wantError(client.Retry(f.Context(), func(ctx context.Context) error {
			if _, err := f.db.ExecContext(ctx, insert(1)); err != nil {
				return err
			}
			tx, err := f.db.BeginTx(ctx, nil)
			f.must(err)
			defer tx.Rollback()
			f.demote()
			if _, err = tx.ExecContext(ctx, insert(2)); err != nil {
				return err
			}
			return tx.Commit()
		}), true)
		f.wantRows("log", "1|")
	})

	if flavorName != flavor.MariaDB {
		return // with GTIDs, MySQL refuses a statement that writes to both kinds of table
	}
	for name, last := range map[string]string{"statement": insert(2), "commit": ""} {
		run("Retry after a trigger writes to MyISAM, rejected "+name, "", func(f *fixture) {
			f.old.Exec(f, "CREATE OR REPLACE TABLE app.audited (n INT) ENGINE=InnoDB",
				"CREATE TRIGGER app.audit AFTER INSERT ON app.audited FOR EACH ROW INSERT INTO plain VALUES (NEW.n)")
			f.wantError(f.retryTransaction(f.demote, "INSERT INTO audited VALUES (1)", last), true)
			f.wantRows("plain", "1|")
		})
	}
}

// testRejectionByWritableServer uses a trigger to prolong the state in which a server rejects
// writes as read-only, but still reports read_only = OFF.
func testRejectionByWritableServer(run subtestRunner) {
	insertWhileRejected := func(f *fixture, d time.Duration) error {
		db := openDB(f.T, client.Options{Source: f.serverPair})
		f.must(db.Ping())
		f.old.Exec(f, fmt.Sprintf("CREATE TRIGGER app.reject BEFORE INSERT ON app.log FOR EACH ROW "+
			"IF UNIX_TIMESTAMP(NOW(3)) * 1000 < %d THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1290, MESSAGE_TEXT = 'read-only'; END IF",
			time.Now().Add(d).UnixMilli()))
		defer f.old.Exec(f, "DROP TRIGGER app.reject")
		_, err := db.ExecContext(f.Context(), insert(1))
		return err
	}
	run("writable server rejects briefly", "", func(f *fixture) {
		f.must(insertWhileRejected(f, 400*time.Millisecond))
		f.wantRows("log", "1|")
	})
	run("writable server keeps rejecting", "", func(f *fixture) {
		f.wantError(insertWhileRejected(f, time.Hour), false)
		f.wantRows("log", "|")
	})
}

// testIdempotent checks that the outcome of the first transmission is not forgotten.
func testIdempotent(run subtestRunner) {
	run("idempotent procedure", "", func(f *fixture) {
		f.must(f.runWithFault(f.demote, func() error {
			_, err := f.db.ExecContext(client.Idempotent(f.Context()), "CALL two(1)")
			return err
		}))
		f.wantRows("log", "1|1,2")
	})
	for _, used := range []bool{false, true} {
		run(fmt.Sprintf("idempotent procedure without a new primary, used connection %t", used), "", func(f *fixture) {
			f.next.Exec(f, "SET GLOBAL read_only = 1")
			if !used {
				f.disconnect()
			}
			ctx, cancel := context.WithCancel(client.Idempotent(f.Context()))
			defer cancel()
			err := f.runWithFault(f.demote, func() error {
				go func() { // cancel the wait for a primary once it has begun
					for f.primary.Load() != address(f.next) && ctx.Err() == nil {
						time.Sleep(time.Millisecond)
					}
					cancel()
				}()
				_, err := f.db.ExecContext(ctx, "CALL two(1)")
				return err
			})
			if !errors.Is(err, client.ErrNoPrimary) {
				f.Errorf("got %v, want ErrNoPrimary", err)
			}
			f.wantError(err, true)
			f.wantRows("log", "1|")
		})
	}
}
