package errant

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// A server changes some rows implicitly, for example through foreign keys, and not all of those
// changes are in the binary log. A rewind must either restore every table, or be refused and change
// nothing.
func TestRewind_RestoresImplicitlyChangedRowsOrChangesNothing(t *testing.T) {
	d := newDivergedServer(t)
	const customers = "CREATE TABLE app.customers (id INT PRIMARY KEY, name VARCHAR(20)) ENGINE=InnoDB"
	const rows = "INSERT INTO app.customers VALUES (1, 'one'), (2, 'two'), (3, 'three')"
	orders := func(action string) string {
		return "CREATE TABLE app.orders (id INT PRIMARY KEY, customer INT, FOREIGN KEY (customer) REFERENCES app.customers (id) " + action + ") ENGINE=InnoDB"
	}
	const ordered = "INSERT INTO app.orders VALUES (10, 1), (11, 1), (12, 2)"
	for name, tt := range map[string]struct {
		tables, lost []string
		refused      string // empty if the rewind succeeds
	}{
		"ON DELETE CASCADE": {
			tables:  []string{customers, rows, orders("ON DELETE CASCADE"), ordered},
			lost:    []string{"DELETE FROM app.customers WHERE id = 1"},
			refused: "changed app.customers, and the cascading change to app.orders (ON DELETE CASCADE) is not in the binary log"},
		"ON DELETE SET NULL": {
			tables:  []string{customers, rows, orders("ON DELETE SET NULL"), ordered},
			lost:    []string{"DELETE FROM app.customers WHERE id = 1"},
			refused: "(ON DELETE SET NULL)"},
		"ON UPDATE CASCADE": {
			tables:  []string{customers, rows, orders("ON UPDATE CASCADE"), ordered},
			lost:    []string{"UPDATE app.customers SET id = 9 WHERE id = 1"},
			refused: "(ON UPDATE CASCADE)"},
		"ON UPDATE SET NULL": {
			tables:  []string{customers, rows, orders("ON UPDATE SET NULL"), ordered},
			lost:    []string{"UPDATE app.customers SET id = 9 WHERE id = 1"},
			refused: "(ON UPDATE SET NULL)"},
		"self-referencing foreign key": {
			tables: []string{"CREATE TABLE app.tree (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES app.tree (id) ON DELETE CASCADE) ENGINE=InnoDB",
				"INSERT INTO app.tree VALUES (1, NULL), (2, 1), (3, 2)"},
			lost: []string{"DELETE FROM app.tree WHERE id = 2"}, refused: "the cascading change to app.tree (ON DELETE CASCADE)"},
		"child table in another database, with names that are encoded on disk": {
			tables: []string{"CREATE TABLE app.`küche 1` (id INT PRIMARY KEY) ENGINE=InnoDB",
				"INSERT INTO app.`küche 1` VALUES (1)", "CREATE OR REPLACE DATABASE `o-ther`",
				"CREATE TABLE `o-ther`.`a/b` (id INT PRIMARY KEY, k INT, FOREIGN KEY (k) REFERENCES app.`küche 1` (id) ON DELETE CASCADE) ENGINE=InnoDB", "INSERT INTO `o-ther`.`a/b` VALUES (1, 1)"},
			lost: []string{"DELETE FROM app.`küche 1`"}, refused: "the cascading change to o-ther.a/b (ON DELETE CASCADE)"},
		"REPLACE of a parent row": {
			tables:  []string{customers, rows, orders("ON DELETE CASCADE"), ordered},
			lost:    []string{"REPLACE INTO app.customers VALUES (1, 'other')"},
			refused: "(ON DELETE CASCADE)"},
		"system-versioned table": {
			tables: []string{"CREATE TABLE app.h (id INT PRIMARY KEY, v INT) ENGINE=InnoDB WITH SYSTEM VERSIONING",
				"INSERT INTO app.h VALUES (1, 1)"},
			lost: []string{"UPDATE app.h SET v = 2"}, refused: "keeps the history of its rows"},
		"Aria table": {
			tables: []string{"CREATE TABLE app.a (id INT PRIMARY KEY) ENGINE=Aria"},
			lost:   []string{"INSERT INTO app.a VALUES (1)"}, refused: "does not use InnoDB (Aria)"},
		"MEMORY table": {
			tables: []string{"CREATE TABLE app.m (id INT PRIMARY KEY) ENGINE=MEMORY"},
			lost:   []string{"INSERT INTO app.m VALUES (1)"}, refused: "does not use InnoDB (MEMORY)"},
		"indistinguishable rows": {
			tables: []string{"CREATE TABLE app.k (v INT, UNIQUE (v)) ENGINE=InnoDB", "INSERT INTO app.k VALUES (NULL), (NULL)"},
			lost:   []string{"DELETE FROM app.k LIMIT 1"}, refused: "changed app.k, and that table has no primary key"},
		"sequence values": {
			tables:  []string{"CREATE SEQUENCE app.s", "CREATE TABLE app.n (id INT PRIMARY KEY) ENGINE=InnoDB"},
			lost:    []string{"INSERT INTO app.n VALUES (NEXTVAL(app.s))"},
			refused: "changed app.s, and that table has no primary key"},

		"FLOAT primary key": {
			tables: []string{"CREATE TABLE app.f (id FLOAT PRIMARY KEY) ENGINE=InnoDB"},
			lost:   []string{"INSERT INTO app.f VALUES (1.1)"}},
		"UUID primary key and trailing zero bytes": {
			tables: []string{"CREATE TABLE app.u (id UUID PRIMARY KEY, ip INET6, y YEAR) ENGINE=InnoDB"},
			lost:   []string{"INSERT INTO app.u VALUES ('123e4567-e89b-12d3-a456-426655440000', '2001:db8::', 0)"}},
		"small change of a FLOAT": {
			tables: []string{"CREATE TABLE app.f (id INT PRIMARY KEY, f FLOAT) ENGINE=InnoDB", "INSERT INTO app.f VALUES (1, 1.000001)"},
			lost:   []string{"UPDATE app.f SET f = 1.000002"}},
		"parent update that keeps the key": {
			tables: []string{customers, rows, orders("ON DELETE CASCADE ON UPDATE CASCADE"), ordered},
			lost:   []string{"UPDATE app.customers SET name = 'eins' WHERE id = 1"}},
		"a new parent with its children": {
			tables: []string{customers, rows, orders("ON DELETE CASCADE ON UPDATE CASCADE"), ordered},
			lost: []string{"INSERT INTO app.customers VALUES (4, 'four')", "INSERT INTO app.orders VALUES (13, 4)",
				"UPDATE app.orders SET customer = 4 WHERE id = 10",
				"DELETE FROM app.orders WHERE id = 11"}},
		"restricting foreign key": {
			tables: []string{customers, rows, orders(""), ordered}, lost: []string{"DELETE FROM app.customers WHERE id = 3"}},
		"changes made by triggers": {
			tables: []string{customers, rows, "CREATE TABLE app.log (id INT AUTO_INCREMENT PRIMARY KEY, what VARCHAR(50)) ENGINE=InnoDB",
				"CREATE TRIGGER app.noted AFTER UPDATE ON app.customers FOR EACH ROW INSERT INTO app.log (what) VALUES (CONCAT(OLD.name, '-', NEW.name))",
				"CREATE TRIGGER app.gone BEFORE DELETE ON app.customers FOR EACH ROW UPDATE app.log SET what = 'gone'"},
			lost: []string{"UPDATE app.customers SET name = 'eins' WHERE id = 1", "DELETE FROM app.customers WHERE id = 2"}},
		"generated columns": {
			tables: []string{"CREATE TABLE app.g (id INT PRIMARY KEY, v INT, w INT AS (v + 1) VIRTUAL, x INT AS (v + 2) STORED, y INT, KEY (w)) ENGINE=InnoDB",
				"INSERT INTO app.g (id, v, y) VALUES (1, 1, 1), (2, 2, 2)"},
			lost: []string{"UPDATE app.g SET v = 5, y = 6 WHERE id = 1", "DELETE FROM app.g WHERE id = 2",
				"INSERT INTO app.g (id, v, y) VALUES (3, 3, 3)"}},
		"table maintenance statements": {
			tables: []string{customers, rows}, lost: []string{"ANALYZE TABLE app.customers", "FLUSH TABLES",
				"OPTIMIZE TABLE app.customers"}},
		"an upgrade of the server's own tables": {
			tables: []string{customers, rows}, lost: []string{"ALTER TABLE mysql.general_log COMMENT = 'General log'",
				"ALTER TABLE app.customers FORCE"}},
	} {
		t.Run(name, func(t *testing.T) {
			d.Exec(t, slices.Concat([]string{"SET GLOBAL read_only = 0", "DROP DATABASE IF EXISTS `o-ther`",
				"CREATE DATABASE IF NOT EXISTS app", "DROP TABLE IF EXISTS app.orders", "CREATE OR REPLACE DATABASE app"},
				tt.tables)...)
			before := d.contents(t)
			d.diverge(t, tt.lost...)
			d.Exec(t, "SET GLOBAL read_only = 1")
			left := d.contents(t)
			result, err := d.rewind()
			if tt.refused != "" {
				var refused RewindRefusedError
				if !errors.As(err, &refused) || !strings.Contains(err.Error(), tt.refused) ||
					!strings.Contains(err.Error(), "reclone") {
					t.Errorf("got %q and error %v; want %q", result, err, tt.refused)
				}
				if now := d.contents(t); now != left {
					t.Errorf("it is now\n%s\nit was\n%s", now, left)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if now := d.contents(t); now != before {
				t.Errorf("after the rewind:\n%s\nbefore the transactions:\n%s", now, before)
			}
			if got := d.gtidState(); !gtid.MustParse(got).Equal(gtid.MustParse(d.state)) {
				t.Errorf("the GTID state is %s, was %s", got, d.state)
			}
		})
	}
}

// contents returns the checksums of all user tables.
func (d *divergedServer) contents(t *testing.T) string {
	t.Helper()
	all := d.QueryValue(t, "SELECT GROUP_CONCAT(CONCAT('`', table_schema, '`.`', table_name, '`') ORDER BY 1 SEPARATOR '\n') FROM information_schema.tables WHERE table_schema IN ('app', 'o-ther')")
	var sums []string
	err := d.driver.WithSnapshot(testContext(t), func(query db.QueryFunc) error {
		for table := range strings.Lines(all) {
			rows, err := query("CHECKSUM TABLE " + strings.TrimSpace(table))
			if err != nil {
				return err
			}
			sums = append(sums, rows[0]["Table"]+" "+rows[0]["Checksum"])
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(sums, "\n")
}
