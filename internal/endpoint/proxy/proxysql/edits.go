package proxysql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Values of the status column of mysql_servers. ProxySQL itself sets SHUNNED while it temporarily
// avoids a server.
const (
	statusOnline      = "ONLINE"
	statusOfflineHard = "OFFLINE_HARD"
	statusShunned     = "SHUNNED"
)

// serverRow is one row of mysql_servers.
type serverRow struct {
	hostgroup int
	Host
	status   string
	settings [len(settings)]int
}

// isRoutable reports whether ProxySQL sends clients to the server, or may resume doing so
// automatically.
func (r serverRow) isRoutable() bool { return r.status == statusOnline || r.status == statusShunned }

// settings lists the mysql_servers columns that control how ProxySQL uses a server. A new row
// copies their values from another row of its hostgroup.
var settings = [...]string{"weight", "compression", "max_connections",
	"max_replication_lag", "use_ssl", "max_latency_ms"}

// statementsForTarget returns the SQL statements that change the given rows of mysql_servers to route
// clients to target. It returns none if the rows are already correct.
//
// In the writer hostgroup, all servers except the target go offline, which also closes their
// connections.
//
// In the reader hostgroup, missing nodes are added. Only the primary is taken offline there, and
// only if it must not serve reads. If a reader is OFFLINE_HARD, Baton assumes that it set this
// status itself and may undo it. If a reader is OFFLINE_SOFT, Baton assumes that an operator set
// this status, and keeps it.
func (e *Endpoint) statementsForTarget(rows []serverRow, target endpoint.Target) (statements []string) {
	to := e.o.Hosts[target.Node]
	found := false
	for _, r := range rows {
		if r.hostgroup != e.o.WriterHostgroup {
			continue
		}
		want := statusOfflineHard
		if target.Node != "" && r.Host == to {
			want, found = statusOnline, true
		}
		if r.status != want {
			statements = append(statements, updateStatusSQL(r, want))
		}
	}

	if target.Node == "" {
		return statements
	}
	if !found {
		statements = append(statements, e.insertServerSQL(rows, e.o.WriterHostgroup, to))
	}
	if e.o.Readers == 0 {
		return statements
	}
	for _, n := range slices.Sorted(maps.Keys(e.o.Hosts)) {
		statements = append(statements, e.readerUpdateStatements(rows, n, target)...)
	}
	return statements
}

// readerUpdateStatements returns the SQL statements that add a node to the reader hostgroup, or
// that set the node offline or online in that hostgroup.
func (e *Endpoint) readerUpdateStatements(rows []serverRow, n cluster.NodeName, target endpoint.Target) []string {
	i := slices.IndexFunc(rows, func(r serverRow) bool { return r.hostgroup == e.o.Readers && r.Host == e.o.Hosts[n] })
	switch {
	case n == target.Node && (i < 0 || e.o.PrimaryServesReads):
		return nil
	case i < 0:
		return []string{e.insertServerSQL(rows, e.o.Readers, e.o.Hosts[n])}
	case n == target.Node && rows[i].isRoutable():
		return []string{updateStatusSQL(rows[i], statusOfflineHard)}
	case n != target.Node && !e.o.PrimaryServesReads && rows[i].status == statusOfflineHard:
		return []string{updateStatusSQL(rows[i], statusOnline)}
	}
	return nil
}

func updateStatusSQL(r serverRow, status string) string {
	return fmt.Sprintf("UPDATE mysql_servers SET status=%s WHERE hostgroup_id=%d AND hostname=%s AND port=%d",
		quoteSQL(status), r.hostgroup, quoteSQL(r.Name), r.Port)
}

// insertServerSQL returns a statement that adds a server to a hostgroup, with the same settings as
// the existing servers.
func (e *Endpoint) insertServerSQL(rows []serverRow, group int, h Host) string {
	columns, values := []string{"hostgroup_id", "hostname", "port", "status", "comment"},
		[]string{fmt.Sprint(group), quoteSQL(h.Name), fmt.Sprint(h.Port), quoteSQL(statusOnline), quoteSQL("made by Baton")}
	model := slices.IndexFunc(rows, func(r serverRow) bool { _, ours := e.nodeByHost(r.Host); return ours && r.hostgroup == group })
	if model < 0 {
		model = slices.IndexFunc(rows, func(r serverRow) bool { return r.hostgroup == group })
	}
	if model >= 0 {
		for i, name := range settings {
			columns, values = append(columns, name), append(values, fmt.Sprint(rows[model].settings[i]))
		}
	}
	return fmt.Sprintf("INSERT INTO mysql_servers (%s) VALUES (%s)",
		strings.Join(columns, ", "), strings.Join(values, ", "))
}

// quoteSQL quotes a string for SQLite, which executes the statements of the admin interface.
func quoteSQL(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
