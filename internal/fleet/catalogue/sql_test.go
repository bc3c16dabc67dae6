package catalogue_test

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/catalogue"
)

const table = catalogue.Table("cmdb.hosts")

// observe returns an observation of a cluster with the given primary and without the removed nodes.
func observe(name string, at time.Time, epoch cluster.Epoch, primary cluster.NodeName, removed int) fleet.Observation {
	s := apitest.HealthyCluster()
	s.Record.Epoch, s.Record.Primary, s.Settings.Nodes, s.Addresses.Writers = epoch, primary, s.Settings.Nodes[removed:], nil
	return fleet.Observation{Cluster: &fleet.Cluster{Name: name}, At: at, Status: api.NewStatus(s)}
}

func unreachable(name string, at time.Time) fleet.Observation {
	return fleet.Observation{Cluster: &fleet.Cluster{Name: name}, At: at, Err: errors.New("no agent responds")}
}

// catalogueServer is a real server to which the statements are piped, as an operator does.
type catalogueServer struct {
	*dbtest.Server
	client string
}

func (s catalogueServer) export(t *testing.T, prologue string, all ...fleet.Observation) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), s.client, "--no-defaults", "--socket", s.Socket, "--user", "root", "--default-character-set", "latin1")
	cmd.Stdin = strings.NewReader(prologue + table.CreateStatement() + strings.Join(table.UpdateScripts(all), ""))
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Fatalf("%s: %v: %s", prologue, err, out)
	}
}

func TestSQLStatements_KeepCatalogueTableUpToDate(t *testing.T) {
	for name, client := range map[string]string{flavor.MariaDB: "mariadb", flavor.MySQL: "mysql"} {
		t.Run(name, func(t *testing.T) {
			s := catalogueServer{Server: dbtest.Start(t, dbtest.Options{Flavor: name})}
			s.client = s.ToolPath(client)
			s.Exec(t, "SET GLOBAL read_only = 0", "CREATE DATABASE cmdb")
			t.Run("order", func(t *testing.T) { testOlderObservationChangesNothing(t, s) })
			t.Run("text", func(t *testing.T) { testTextStaysText(t, s, name) })
		})
	}
}

func testOlderObservationChangesNothing(t *testing.T, s catalogueServer) {
	base := time.Now().Add(-time.Hour)
	at := func(minute int) time.Time { return base.Add(time.Duration(minute) * time.Minute) }
	const query = `SELECT GROUP_CONCAT(CONCAT_WS(':', name, role, epoch, IF(unreachable_since IS NULL, NULL, 'unreachable')) ORDER BY item, name SEPARATOR ' ')
		FROM cmdb.hosts WHERE cluster = ?`
	const first, second = "shop:steady:7 db1:primary:7 db2:replica:7 db3:replica:7 w1:witness:7", "shop:steady:9 db2:primary:9 db3:replica:9 w1:witness:9"
	partitioned := observe("shop", at(31), 11, "db1", 0)
	partitioned.Status.Store.Unreachable = true

	s.export(t, "", observe("shop2", at(0), 7, "db1", 0))
	other := s.QueryValue(t, query, "shop2")
	for _, step := range []struct {
		name string
		o    fleet.Observation
		want string
	}{
		{"never reached", unreachable("shop", at(1)), "shop:unknown:unreachable"},
		{"first observation", observe("shop", at(2), 7, "db1", 0), first},
		{"repeated", observe("shop", at(2), 7, "db1", 0), first},
		{"newer epoch from a slow clock, with a removed node", observe("shop", at(1), 9, "db2", 1), second},
		{"older epoch at a later time", observe("shop", at(20), 7, "db1", 0), second},
		{"same epoch at an earlier time", observe("shop", at(0), 9, "db2", 0), second},
		{"unreachable at an earlier time", unreachable("shop", at(0)), second},
		{"unreachable", unreachable("shop", at(30)), strings.ReplaceAll(second, ":9", ":9:unreachable")},
		{"agent without contact to the store", partitioned, strings.ReplaceAll(second, ":9", ":9:unreachable")},
		{"writer whose clock is a day ahead", observe("shop", at(24*60), 9, "db2", 1), second},
		{"writer with a correct clock", observe("shop", at(40), 9, "db3", 2), "shop:steady:9 db3:primary:9 w1:witness:9"},
	} {
		s.export(t, "", step.o)
		if got := s.QueryValue(t, query, "shop"); got != step.want {
			t.Fatalf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
	if got := s.QueryValue(t, query, "shop2"); got != other {
		t.Errorf("the rows of another cluster changed from %q to %q", other, got)
	}
}

func testTextStaysText(t *testing.T, s catalogueServer, flavorName string) {
	const text = "\\'); DROP TABLE cmdb.hosts; -- \"\n\\! true\x00 库😀\\"
	modes := []string{"", "NO_BACKSLASH_ESCAPES", "ANSI,TRADITIONAL,HIGH_NOT_PRECEDENCE"}
	if flavorName == flavor.MariaDB {
		modes = append(modes, "ORACLE", "EMPTY_STRING_IS_NULL,SIMULTANEOUS_ASSIGNMENT")
	}
	for i, mode := range modes {
		o := observe(fmt.Sprint("text", i), time.Now(), 7, "db1", 0)
		o.Status.Nodes[0].Site, o.Status.Nodes[1].ServerVersion, o.Cluster.Labels = text, strings.Repeat("库", 300)+"\xff", map[string]string{"note": text}
		s.export(t, "SET sql_mode = '"+mode+"'; DROP TABLE IF EXISTS cmdb.hosts;\n", o)
		for column, want := range map[string]string{
			"MAX(IF(name = 'db1', site, NULL))": text, "MAX(JSON_UNQUOTE(JSON_EXTRACT(labels, '$.note')))": text,
			"MAX(IF(name = 'db2', server_version, NULL))": strings.Repeat("库", 191), "COUNT(*)": "5",
			"MAX(observed_at)": o.At.UTC().Format("2006-01-02 15:04:05.000"),
		} {
			if got := s.QueryValue(t, "SELECT "+column+" FROM cmdb.hosts"); got != want {
				t.Errorf("sql_mode %q: %s is %q, want %q", mode, column, got, want)
			}
		}
	}
}
