package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/api"
)

// LostWriteCheck says whether acknowledged writes were lost.
type LostWriteCheck struct {
	// Checked is true if the drill looked for each of its acknowledged rows on the primary.
	// Otherwise NotCheckedWhy gives the reason.
	Checked       bool   `json:"checked"`
	NotCheckedWhy string `json:"not_checked_why,omitempty"`
	Acknowledged  int    `json:"acknowledged"`
	Lost          int    `json:"lost"`
	// PossiblyLost is the number of transactions, from any client, that existed only on this host's
	// server after the fault. Only transactions that may have been acknowledged to a client are
	// counted.
	PossiblyLost int `json:"possibly_lost,omitempty"`
}

// HasLoss reports whether acknowledged writes were lost, or may have been.
func (c LostWriteCheck) HasLoss() bool { return c.Lost > 0 || c.PossiblyLost > 0 }

// Verdict returns a text that says whether acknowledged writes were lost, and how many.
func (c LostWriteCheck) Verdict() string {
	var text string
	switch {
	case !c.Checked:
		text = "not checked (" + c.NotCheckedWhy + ")"
	case c.Lost > 0:
		text = fmt.Sprintf("%d of the drill's %d acknowledged writes are missing on the primary", c.Lost, c.Acknowledged)
	default:
		text = fmt.Sprintf("none of the drill's %d acknowledged writes", c.Acknowledged)
	}
	if c.PossiblyLost > 0 {
		text += fmt.Sprintf("; the new primary lacks %d transactions that may have been acknowledged: see `baton lost`", c.PossiblyLost)
	}
	return text
}

// countPossiblyLostTransactions counts the lost transactions that may have been acknowledged to
// clients. It uses only the `baton lost` reports that were created since the fault.
func countPossiblyLostTransactions(reports []api.LostReport, faultAt time.Time) (n int) {
	for _, r := range reports {
		at, err := time.Parse(time.RFC3339, r.At)
		if err == nil && !at.Before(faultAt.Truncate(time.Second)) && r.Acknowledged != "no" {
			n += r.Transactions
		}
	}
	return n
}

// rowWriter inserts numbered rows into the operator's table, and remembers the acknowledged ones.
type rowWriter struct {
	table   string // quoted for SQL
	drillID int64  // distinguishes the rows of drills that share the table
	last    atomic.Int64

	mu           sync.Mutex
	acknowledged []int64
}

func newRowWriter(name string) (*rowWriter, error) {
	database, table, _ := strings.Cut(name, ".")
	if database == "" || table == "" || strings.Contains(name, "`") {
		return nil, fmt.Errorf("--write-table %q: specify it as database.table, without quotes", name)
	}
	return &rowWriter{table: "`" + database + "`.`" + table + "`", drillID: rand.Int64()}, nil
}

// describeRequirements tells the operator how to create the table.
func (w *rowWriter) describeRequirements() string {
	return "--write-table needs SELECT, INSERT and DELETE on a table made with: CREATE TABLE " + w.table + " (drill BIGINT, n BIGINT, PRIMARY KEY (drill, n))"
}

func (w *rowWriter) insert(ctx context.Context, pool *sql.DB) error {
	n := w.last.Add(1)
	if _, err := pool.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (drill, n) VALUES (%d, %d)", w.table, w.drillID, n)); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acknowledged = append(w.acknowledged, n)
	return nil
}

// checkForLostRows compares the acknowledged rows with those on the primary.
func (w *rowWriter) checkForLostRows(ctx context.Context, pool *sql.DB) LostWriteCheck {
	stored, err := w.readRows(ctx, pool)
	if err != nil {
		return LostWriteCheck{NotCheckedWhy: "cannot read the rows on the primary: " + failureReason(ctx, err)}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c := LostWriteCheck{Checked: true, Acknowledged: len(w.acknowledged)}
	for _, n := range w.acknowledged {
		if !stored[n] {
			c.Lost++
		}
	}
	return c
}

// readRows returns the numbers of the drill's rows, and fails if the server is read-only. It uses a
// transaction and a locking read, so that a proxy does not send the query to a replica.
func (w *rowWriter) readRows(ctx context.Context, pool *sql.DB) (map[int64]bool, error) {
	tx, err := pool.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }() // the transaction changes nothing
	rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT n FROM %s WHERE drill = %d FOR UPDATE", w.table, w.drillID))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	stored := map[int64]bool{}
	for rows.Next() {
		var n int64
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		stored[n] = true
	}
	return stored, errors.Join(rows.Err(), checkNotReadOnly(tx.QueryRowContext(ctx, readOnlyQuery)))
}

// deleteRows removes the drill's rows.
func (w *rowWriter) deleteRows(ctx context.Context, pool *sql.DB) error {
	_, err := pool.ExecContext(ctx, fmt.Sprintf("DELETE FROM %s WHERE drill = %d", w.table, w.drillID))
	return err
}
