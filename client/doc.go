// Package client connects a Go program to the primary or the replicas of a Baton cluster, and
// follows failovers and switchovers. It needs Go 1.24 or later.
//
// It provides a [database/sql/driver.Connector] on top of github.com/go-sql-driver/mysql, so it
// works with everything that is built on [database/sql]:
//
//	connector, err := client.NewConnector(client.Options{
//		DSN:    "app:secret@/shop?parseTime=true",
//		Source: &client.Agents{Hosts: []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}},
//	})
//	db := sql.OpenDB(connector)                // the primary
//	reports := sql.OpenDB(connector.Readers()) // the replicas
//
// For gorm and sqlx, wrap that database:
//
//	orm, err := gorm.Open(mysql.New(mysql.Config{Conn: db})) // gorm.io/driver/mysql
//	dbx := sqlx.NewDb(db, "mysql")
//
// # When the primary changes
//
// As soon as the new primary is known, all connections to the old one are closed, including
// those with a running statement. A new connection waits up to [Options.Wait] for a writable
// primary.
//
// # What is resent
//
// The connector resends a request only if it is certain not to have run: it had not been sent,
// or it is a single SELECT, INSERT, UPDATE, DELETE or similar statement that the server rejected
// as read-only. A procedure, a compound statement, EXECUTE, DDL or a multi-statement request can
// commit a part of its work before it is rejected, so it is not resent. Nothing is resent inside
// a transaction, or after the first statement on a [database/sql.Conn].
//
// All other interrupted requests return an [Error], and [MayHaveActed] reports whether they may
// have changed data. Even a switchover usually gives each busy autocommit writer one such error
// with an unknown outcome. To avoid most of them, write in a transaction inside [Retry], or mark
// requests that are safe to repeat with [Idempotent].
package client
