package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// addReplicationFiltersAndDelay adds the local server's binlog filters, replication filters and replication
// delay to the ServerInfo.
func addReplicationFiltersAndDelay(ctx context.Context, server config.Server, a db.Account, seen *config.ServerInfo) error {
	pool, err := openPool("unix", server.Socket, a, nil)
	if err != nil {
		return err
	}
	defer pool.Close()
	status, connection, logged := "SHOW ALL SLAVES STATUS", "Connection_name", "SHOW MASTER STATUS"
	if seen.Flavor == flavor.MySQL {
		status, connection, logged = flavor.TranslatorForVersion(seen.Version).Translate("SHOW REPLICA STATUS"), "Channel_Name", "SHOW BINARY LOG STATUS"
	}
	sources, err := queryRows(ctx, pool, status)
	if err != nil {
		return err
	}
	for _, row := range sources {
		seen.Filters = append(seen.Filters, extractFilters(row[connection], row)...)
		seen.ReplicationDelay = max(seen.ReplicationDelay, int(sqlbase.ParseNumber(row["SQL_Delay"])))
	}
	// Global filters also apply to future channels. MySQL 5.7 shows them only in a channel's status.
	if seen.Flavor == flavor.MySQL && !flavor.IsMySQL57(seen.Version) {
		rows, err := queryRows(ctx, pool, "SELECT filter_name AS name, filter_rule AS rule FROM performance_schema.replication_applier_global_filters")
		if err != nil {
			return err
		}
		for _, row := range rows {
			seen.Filters = append(seen.Filters, extractFilters("", map[string]string{row["name"]: row["rule"]})...)
		}
	}

	log, err := queryRows(ctx, pool, logged)
	if sqlbase.ErrorCode(err) == erParseError { // MySQL before 8.2 supports only SHOW MASTER STATUS.
		log, err = queryRows(ctx, pool, "SHOW MASTER STATUS")
	}
	for _, row := range log {
		seen.Filters = append(seen.Filters, extractFilters("", row)...)
	}
	slices.Sort(seen.Filters)
	seen.Filters = slices.Compact(seen.Filters)
	return err
}

const erParseError = 1064

// extractFilters returns the replication and binary log filters that are set in values, which holds
// server variables or status columns. The names are the same as in the option file, except for
// case.
func extractFilters(connection string, values map[string]string) (filters []string) {
	for name, value := range values {
		name = strings.ToLower(name)
		kind, ofDatabases := strings.CutSuffix(name, "_ignore_db")
		if ofDatabases && (kind == "binlog" || kind == "replicate") {
			value = withoutVirtualSchemas(value)
		}
		known := slices.Contains([]string{"binlog_do_db", "binlog_ignore_db", "replicate_do_db", "replicate_ignore_db",
			"replicate_do_table", "replicate_ignore_table",
			"replicate_do_domain_ids", "replicate_ignore_domain_ids", "replicate_ignore_server_ids", "replicate_rewrite_db",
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

// withoutVirtualSchemas removes information_schema, performance_schema and sys from a list of
// databases. They hold no data of their own, but many option files filter them unnecessarily.
func withoutVirtualSchemas(databases string) string {
	all := strings.Split(databases, ",")
	return strings.Join(slices.DeleteFunc(all, func(d string) bool {
		return slices.Contains([]string{"information_schema", "performance_schema", "sys"},
			strings.ToLower(strings.TrimSpace(d)))
	}), ",")
}

// CheckSuitableAsPrimary returns the reasons why the local server's settings make it unsuitable as
// primary, or "" if there are none. It also returns the server's filters.
func CheckSuitableAsPrimary(ctx context.Context, c *config.Config, agent db.Account) (why string, filters []string, err error) {
	server := c.ServerConfigOf(c.Node)
	seen, err := readServerInfo(ctx, "unix", server.Socket, agent)
	if err == nil && seen.Unsupported == nil {
		err = addReplicationFiltersAndDelay(ctx, server, agent, &seen)
	}
	if err != nil || seen.Unsupported != nil {
		return "", nil, err
	}
	var all []string
	if len(seen.Filters) > 0 {
		all = append(all, fmt.Sprintf("it filters out changes (%s)", strings.Join(seen.Filters, ", ")))
	}
	bind := seen.Settings["bind_address"]
	if unreachable := c.UnreachableAddresses(c.LocalNode(), bind); len(unreachable) > 0 {
		all = append(all, fmt.Sprintf("it listens only on %s, and not on %v (bind_address)", bind, unreachable))
	}
	if strings.EqualFold(seen.Settings["skip_networking"], "ON") {
		all = append(all, "it does not listen on a TCP port (skip_networking)")
	}
	return strings.Join(all, "; "), seen.Filters, nil
}
