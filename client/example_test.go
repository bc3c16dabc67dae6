package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/baton-db/baton/client"
)

// The connector polls the agents over HTTP, which needs http.listen in their configuration.
func Example() {
	connector, err := client.NewConnector(client.Options{
		DSN:    "app:secret@/shop?parseTime=true",
		Source: &client.Agents{Hosts: []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}},
	})
	if err != nil {
		log.Fatal(err)
	}
	db := sql.OpenDB(connector)
	defer db.Close()

	reports := sql.OpenDB(connector.Readers()) // spread over the replicas
	defer reports.Close()
}

// With a VIP, the connector still checks that each new connection is writable.
func ExampleAddress() {
	connector, err := client.NewConnector(client.Options{DSN: "app:secret@/shop", Source: client.Address("10.0.0.50:3306")})
	if err != nil {
		log.Fatal(err)
	}
	defer connector.Close()
}

// The transfer is repeated if its connection is lost before the commit. If the response to the
// commit is lost, the application has to check the outcome.
func ExampleRetry() {
	var db *sql.DB // opened with sql.OpenDB
	err := client.Retry(context.Background(), func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, "UPDATE accounts SET money = money - 10 WHERE id = ?", 1); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "UPDATE accounts SET money = money + 10 WHERE id = ?", 2); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil && client.MayHaveActed(err) {
		fmt.Println("check whether the transfer was made:", err)
	}
}

// An INSERT IGNORE with a unique key is safe to send twice.
func ExampleIdempotent() {
	var db *sql.DB // opened with sql.OpenDB
	_, err := db.ExecContext(client.Idempotent(context.Background()),
		"INSERT IGNORE INTO orders (id, item) VALUES (?, ?)", "0f6b2c1e", "tea")
	if err != nil {
		log.Print(err)
	}
}
