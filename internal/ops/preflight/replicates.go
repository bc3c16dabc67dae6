package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// replicates adds what this host's server leaves out of its log and of what it applies,
// and how late it applies the rest.
func replicates(ctx context.Context, server config.Server, a db.Account, seen *config.ServerInfo) error {
	pool, err := open("unix", server.Socket, a, nil)
	if err != nil {
		return err
	}
	defer pool.Close()
	status, connection, logged := "SHOW ALL SLAVES STATUS", "Connection_name", "SHOW MASTER STATUS"
	if seen.Flavor == config.MySQL {
		status, connection, logged = "SHOW REPLICA STATUS", "Channel_Name", "SHOW BINARY LOG STATUS"
	}
	sources, err := query(ctx, pool, status)
	if err != nil {
		return err
	}
	for _, row := range sources {
		seen.Filters = append(seen.Filters, filtersIn(row[connection], row)...)
		seen.Delay = max(seen.Delay, int(sqlbase.ParseNumber(row["SQL_Delay"])))
	}
	if seen.Flavor == config.MySQL { // whom it will follow gets these
		rows, err := query(ctx, pool, "SELECT filter_name AS name, filter_rule AS rule FROM performance_schema.replication_applier_global_filters")
		if err != nil {
			return err
		}
		for _, row := range rows {
			seen.Filters = append(seen.Filters, filtersIn("", map[string]string{row["name"]: row["rule"]})...)
		}
	}

	log, err := query(ctx, pool, logged)
	if sqlbase.ErrorCode(err) == erSyntax { // MySQL before 8.2
		log, err = query(ctx, pool, "SHOW MASTER STATUS")
	}
	for _, row := range log {
		seen.Filters = append(seen.Filters, filtersIn("", row)...)
	}
	slices.Sort(seen.Filters)
	seen.Filters = slices.Compact(seen.Filters)
	return err
}

const erSyntax = 1064

// filtersIn finds the filters among variables or columns of a status, which are called as
// in an option file but for capitals.
func filtersIn(connection string, values map[string]string) (filters []string) {
	for name, value := range values {
		name = strings.ToLower(name)
		kind, ofDatabases := strings.CutSuffix(name, "_ignore_db")
		if ofDatabases && (kind == "binlog" || kind == "replicate") {
			value = withoutViews(value)
		}
		known := slices.Contains([]string{"binlog_do_db", "binlog_ignore_db", "replicate_do_db", "replicate_ignore_db",
			"replicate_do_table", "replicate_ignore_table",
			"replicate_do_domain_ids", "replicate_ignore_domain_ids", "replicate_rewrite_db",
			"replicate_wild_do_table", "replicate_wild_ignore_table"}, name)
		if !known || value == "" {
			continue
		}
		filter := name + " = " + value
		if connection != "" {
			filter += " of connection " + connection
		}
		filters = append(filters, filter)
	}
	return filters
}

// withoutViews leaves out the databases that hold nothing of their own, which many an
// option file names without need.
func withoutViews(databases string) string {
	all := strings.Split(databases, ",")
	return strings.Join(slices.DeleteFunc(all, func(d string) bool {
		return slices.Contains([]string{"information_schema", "performance_schema", "sys"},
			strings.ToLower(strings.TrimSpace(d)))
	}), ",")
}

// Unfit says what clients would lose if this host's server were primary, by its
// settings; nothing if they would lose nothing. It also returns the server's filters.
func Unfit(ctx context.Context, c *config.Config, agent db.Account) (why string, filters []string, err error) {
	server := c.ServerOf(c.Node)
	seen, err := ask(ctx, "unix", server.Socket, agent)
	if err == nil && seen.Unsupported == nil {
		err = replicates(ctx, server, agent, &seen)
	}
	if err != nil || seen.Unsupported != nil {
		return "", nil, err
	}
	var all []string
	if len(seen.Filters) > 0 {
		all = append(all, fmt.Sprintf("it leaves changes out (%s)", strings.Join(seen.Filters, ", ")))
	}
	bind := seen.Settings["bind_address"]
	if deaf := c.UnreachableAddresses(c.Self(), bind); len(deaf) > 0 {
		all = append(all, fmt.Sprintf("it listens on %s alone, and not at %v (bind_address)", bind, deaf))
	}
	if strings.EqualFold(seen.Settings["skip_networking"], "ON") {
		all = append(all, "it listens on no port (skip_networking)")
	}
	return strings.Join(all, "; "), seen.Filters, nil
}
