package preflight

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
)

func TestCheck_ListsLargeTablesWithoutPrimaryKey(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			s := startConfiguredServer(t, dbtest.Options{Flavor: flavorName})
			cfg := mustLoad(t, writeTestConfig(t, s, [3]int{s.Port, closedPort, closedPort}, ""))
			if flavorName == flavor.MySQL {
				cfg = loadMySQLConfig(t, s)
			}
			values := make([]string, 1500)
			for i := range values {
				values[i] = fmt.Sprintf("(%d)", i)
			}
			statements := []string{"CREATE DATABASE shop", "CREATE TABLE shop.small (n INT)"}
			for table, columns := range map[string]string{"`it's`": "n INT", "indexed": "n INT NOT NULL, KEY (n)", "nullable": "n INT UNIQUE",
				"keyed": "n INT PRIMARY KEY", "uniq": "n INT NOT NULL UNIQUE"} {
				statements = append(statements, fmt.Sprintf("CREATE TABLE shop.%s (%s)", table, columns),
					fmt.Sprintf("INSERT INTO shop.%s VALUES %s", table, strings.Join(values, ",")))
			}
			s.ExecUnlogged(t, append(statements, "CREATE VIEW shop.viewed AS SELECT n FROM shop.indexed")...)

			keyFindings := func(found config.Findings) config.Findings {
				return slices.DeleteFunc(found, func(f config.Finding) bool { return !strings.Contains(f.Problem, "primary key") })
			}
			found := keyFindings(Check(t.Context(), cfg))
			if len(found) != 1 || found[0].Severity != config.Warning {
				t.Fatalf("got %v, want one warning", found)
			}
			for table, want := range map[string]bool{"it's": true, "indexed": true, "nullable": true, "keyed": false, "uniq": false, "small": false, "viewed": false} {
				if strings.Contains(found[0].Problem, "shop."+table+" ") != want {
					t.Errorf("%s: named is %t in %q", table, !want, found[0].Problem)
				}
			}
			if found := keyFindings(checkAtStart(t, cfg)); len(found) != 0 {
				t.Errorf("an agent that starts reports %v", found)
			}

			s.ExecUnlogged(t, "REVOKE SELECT ON *.* FROM 'baton'@'localhost'")
			if found := keyFindings(Check(t.Context(), cfg)); len(found) != 1 || !strings.Contains(found[0].Problem, "lacks SELECT") {
				t.Errorf("without the privilege: got %v", found)
			}
		})
	}
}
