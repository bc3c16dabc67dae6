package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/baton-db/baton/test/lab/chaos/check"
)

const numAccounts = 100

// ddlColumnPrefix begins the name of the column that a DDL write creates. The write's ID follows.
const ddlColumnPrefix = "ddl_"

// schema returns the statements that create the clients' tables.
func (i Installation) schema() []string {
	var accounts []string
	for id := range numAccounts {
		accounts = append(accounts, fmt.Sprintf("(%d, 0)", id))
	}
	statements := []string{
		"USE app",
		"CREATE TABLE ledger (id BIGINT PRIMARY KEY)",
		"CREATE TABLE accounts (id BIGINT PRIMARY KEY, amount BIGINT NOT NULL)",
		"CREATE TABLE items (id BIGINT PRIMARY KEY, amount BIGINT NOT NULL, price DECIMAL(12, 4), note TEXT, token VARBINARY(16), at DATETIME(6), KEY (amount))",
		"INSERT INTO accounts VALUES " + strings.Join(accounts, ", "),
	}
	for _, f := range features {
		if i.has(f.name) && f.schema != "" {
			statements = append(statements, f.schema)
		}
	}
	return statements
}

// A workload chooses the writes of one client. The final data does not depend on the order in which
// the writes with an unknown outcome commit.
type workload struct {
	rng   *rand.Rand
	items []int64 // acknowledged items that the client has not tried to delete
}

func (l *workload) next(id int64) check.Write {
	w := check.Write{ID: id, Amount: 1 + l.rng.Int64N(100), Kind: choose(l.rng, check.Transfer, check.Transfer, check.Insert, check.Update, check.Delete)}
	switch {
	case w.Kind == check.Transfer:
		w.Row, w.To = l.rng.Int64N(numAccounts), l.rng.Int64N(numAccounts)
	case w.Kind == check.Insert || len(l.items) == 0:
		w.Kind, w.Row = check.Insert, id
	case w.Kind == check.Update:
		w.Row = choose(l.rng, l.items...)
	default:
		w.Row, l.items = l.items[0], l.items[1:]
	}
	return w
}

func (l *workload) confirm(w check.Write) {
	if w.Kind == check.Insert {
		l.items = append(l.items, w.Row)
	}
}

// statementsFor returns the statements that prepare a write, and the statement that commits it.
func (i Installation) statementsFor(w check.Write) (body, commit string) {
	body = fmt.Sprintf("BEGIN; INSERT INTO ledger VALUES (%d)", w.ID)
	add := func(format string, args ...any) { body += "; " + fmt.Sprintf(format, args...) }
	switch w.Kind {
	case check.DDL:
		if w.ID%2 == 0 {
			return "DO 0", fmt.Sprintf("CREATE TABLE t%[2]d (%[1]s%[2]d INT PRIMARY KEY)", ddlColumnPrefix, w.ID)
		}
		return "DO 0", fmt.Sprintf("ALTER TABLE items ADD COLUMN %s%d INT", ddlColumnPrefix, w.ID)
	case check.User:
		return "DO 0", fmt.Sprintf(userStatements[w.To], w.Row)
	case check.Transfer:
		add("UPDATE accounts SET amount = amount - %d WHERE id = %d", w.Amount, w.Row)
		add("UPDATE accounts SET amount = amount + %d WHERE id = %d", w.Amount, w.To)
	case check.Insert:
		add("INSERT INTO items (id, amount, price, note, token, at) VALUES (%d, %d, amount / 8, REPEAT('it''s é ', amount), UNHEX(HEX(CRC32(id))), NOW(6))", w.Row, w.Amount)
		if i.has(featureForeignKeys) {
			add("INSERT INTO parts VALUES (%d)", w.Row)
		}
	case check.Update:
		add("UPDATE items SET amount = amount + %d, note = NULL, at = NOW(6) WHERE id = %d", w.Amount, w.Row)
		if i.has(featureNoKey) {
			add("INSERT INTO events VALUES (%d)", w.Amount)
		}
	case check.Delete:
		add("DELETE FROM items WHERE id = %d", w.Row)
	}
	return body, "COMMIT"
}
