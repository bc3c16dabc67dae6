package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/test/lab"
)

// positions names the server variables that move by themselves.
var positions = []string{"gtid_binlog_pos", "gtid_binlog_state", "gtid_current_pos", "gtid_slave_pos"}

// footprintOf is everything of a host and its server that an agent could change:
// firewall, addresses, neighbours' rules, routes, the server's variables, its
// source, schemas and accounts. It is text, to be compared. MariaDB only.
func footprintOf(ctx context.Context, l *lab.Lab, node string) (string, error) {
	var b strings.Builder
	for _, args := range [][]string{
		{"nft", "list", "ruleset"}, {"ip", "-o", "addr"}, {"ip", "rule"},
		{"ip", "route", "show", "table", "all"}, {"ip", "-o", "link"},
	} {
		// Its complaints are of other labs: one whose namespaces are just going away.
		out, err := exec.CommandContext(ctx, "ip", append(
			[]string{"netns", "exec", "baton-" + l.Name + "-" + node}, args...)...).Output()
		if err != nil {
			return "", fmt.Errorf("%s on %s: %w", strings.Join(args, " "), node, err)
		}
		fmt.Fprintf(&b, "# %s\n%s", strings.Join(args, " "), out)
	}

	for _, q := range []string{
		"SELECT VARIABLE_NAME, GLOBAL_VALUE FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE LIKE '%GLOBAL%' AND VARIABLE_NAME NOT IN ('" + strings.ToUpper(strings.Join(positions, "','")) + "') ORDER BY 1",
		"SELECT SCHEMA_NAME, '' FROM information_schema.SCHEMATA ORDER BY 1",
		"SELECT CONCAT(user, '@', host), Priv FROM mysql.global_priv ORDER BY 1",
		"SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME), STATUS FROM information_schema.EVENTS ORDER BY 1",
	} {
		if err := listPairs(ctx, l, node, q, &b); err != nil {
			return "", err
		}
	}

	source, err := l.Replication.Status(ctx, node)
	if err != nil {
		return "", err
	}
	for _, k := range slices.Sorted(maps.Keys(source)) {
		if slices.Contains([]string{"Source_Host", "Source_Port", "Source_User", "Using_Gtid",
			"Connect_Retry", "Replica_SQL_Running"}, k) {
			fmt.Fprintf(&b, "%s=%s\n", k, source[k])
		}
	}

	return b.String(), nil
}

// letAgentReadOnly takes from a node's agent every privilege with which it could
// change its server. MariaDB only.
func letAgentReadOnly(ctx context.Context, l *lab.Lab, node string) error {
	return l.Servers.Do(ctx, node, "SET sql_log_bin=0", "REVOKE ALL PRIVILEGES, GRANT OPTION FROM baton@localhost",
		"GRANT BINLOG MONITOR, SLAVE MONITOR, PROCESS ON *.* TO baton@localhost")
}

// recordStatements has a server note every statement from now on.
func recordStatements(ctx context.Context, l *lab.Lab, node string) error {
	return l.Servers.Do(ctx, node, "SET GLOBAL log_output='TABLE'", "SET GLOBAL general_log=ON")
}

// agentStatements are the statements that Baton's own accounts have sent since
// recordStatements: how many there were, and those that do more than read.
func agentStatements(ctx context.Context, l *lab.Lab, node string) (all int, more []string, err error) {
	const ours = "FROM mysql.general_log WHERE user_host RLIKE '^(baton|baton_probe)[[]' AND command_type IN ('Query', 'Prepare', 'Execute')"
	count, err := l.Servers.Ask(ctx, node, "SELECT COUNT(*) "+ours)
	if err != nil {
		return 0, nil, err
	}
	if all, err = strconv.Atoi(count); err != nil {
		return 0, nil, err
	}
	var b strings.Builder
	err = listPairs(ctx, l, node, "SELECT DISTINCT CONVERT(argument USING utf8mb4), '' "+ours+
		" AND CONVERT(argument USING utf8mb4) NOT RLIKE '^[[:space:]]*(SELECT|SHOW|SET +(SESSION|STATEMENT|NAMES|@@session|@@SESSION|[a-z_]+ *=))'", &b)
	return all, strings.Split(strings.TrimSpace(b.String()), "\n")[1:], err
}

func listPairs(ctx context.Context, l *lab.Lab, node, query string, b *strings.Builder) error {
	db := l.Servers.Login(node, soonDone)
	defer db.Close()
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return fmt.Errorf("%s on %s: %w", query, node, err)
	}
	defer rows.Close()
	fmt.Fprintf(b, "# %s\n", query)
	for rows.Next() {
		var name, value *string
		if err := rows.Scan(&name, &value); err != nil {
			return fmt.Errorf("%s on %s: %w", query, node, err)
		}
		fmt.Fprintf(b, "%s=%s\n", text(name), text(value))
	}
	return errors.Join(rows.Err())
}

func text(s *string) string {
	if s == nil {
		return "NULL"
	}
	return *s
}
