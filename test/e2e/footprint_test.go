//go:build lab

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

// gtidPositionVariables lists the server variables that change with every transaction. Snapshots
// omit them.
var gtidPositionVariables = []string{"gtid_binlog_pos", "gtid_binlog_state", "gtid_current_pos", "gtid_slave_pos"}

// snapshotNodeState returns, as comparable text, everything that an agent could change on a host
// and its server: firewall, addresses, routing rules, routes, links, server variables, replication
// source, schemas, accounts and events. It supports only MariaDB.
func snapshotNodeState(ctx context.Context, l *lab.Lab, node string) (string, error) {
	var b strings.Builder
	for _, args := range [][]string{
		{"nft", "list", "ruleset"}, {"ip", "-o", "addr"}, {"ip", "rule"},
		{"ip", "route", "show", "table", "all"}, {"ip", "-o", "link"},
	} {
		// Standard error is ignored: it may contain errors about another lab whose namespaces are
		// being deleted.
		out, err := exec.CommandContext(ctx, "ip", append(
			[]string{"netns", "exec", "baton-" + l.Name + "-" + node}, args...)...).Output()
		if err != nil {
			return "", fmt.Errorf("%s on %s: %w", strings.Join(args, " "), node, err)
		}
		fmt.Fprintf(&b, "# %s\n%s", strings.Join(args, " "), out)
	}

	for _, q := range []string{
		"SELECT VARIABLE_NAME, GLOBAL_VALUE FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_SCOPE LIKE '%GLOBAL%' AND VARIABLE_NAME NOT IN ('" + strings.ToUpper(strings.Join(gtidPositionVariables, "','")) + "') ORDER BY 1",
		"SELECT SCHEMA_NAME, '' FROM information_schema.SCHEMATA ORDER BY 1",
		"SELECT CONCAT(user, '@', host), Priv FROM mysql.global_priv ORDER BY 1",
		"SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME), STATUS FROM information_schema.EVENTS ORDER BY 1",
	} {
		if err := writeQueryPairs(ctx, l, node, q, &b); err != nil {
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

// revokeAgentWritePrivileges revokes every privilege that lets a node's agent change its server. It
// supports only MariaDB.
func revokeAgentWritePrivileges(ctx context.Context, l *lab.Lab, node string) error {
	return l.Servers.Exec(ctx, node, "SET sql_log_bin=0", "REVOKE ALL PRIVILEGES, GRANT OPTION FROM baton@localhost",
		"GRANT BINLOG MONITOR, SLAVE MONITOR, PROCESS ON *.* TO baton@localhost")
}

// enableGeneralLog makes a server log every statement to mysql.general_log.
func enableGeneralLog(ctx context.Context, l *lab.Lab, node string) error {
	return l.Servers.Exec(ctx, node, "SET GLOBAL log_output='TABLE'", "SET GLOBAL general_log=ON")
}

// loggedAgentStatements returns how many statements Baton's accounts have sent since
// enableGeneralLog, and the statements among them that are not read-only.
func loggedAgentStatements(ctx context.Context, l *lab.Lab, node string) (all int, nonReads []string, err error) {
	const ours = "FROM mysql.general_log WHERE user_host RLIKE '^(baton|baton_probe)[[]' AND command_type IN ('Query', 'Prepare', 'Execute')"
	count, err := l.Servers.QueryValue(ctx, node, "SELECT COUNT(*) "+ours)
	if err != nil {
		return 0, nil, err
	}
	if all, err = strconv.Atoi(count); err != nil {
		return 0, nil, err
	}
	var b strings.Builder
	err = writeQueryPairs(ctx, l, node, "SELECT DISTINCT CONVERT(argument USING utf8mb4), '' "+ours+
		" AND CONVERT(argument USING utf8mb4) NOT RLIKE '^[[:space:]]*(SELECT|SHOW|SET +(SESSION|STATEMENT|NAMES|@@session|@@SESSION|[a-z_]+ *=))'", &b)
	return all, strings.Split(strings.TrimSpace(b.String()), "\n")[1:], err
}

func writeQueryPairs(ctx context.Context, l *lab.Lab, node, query string, b *strings.Builder) error {
	db := l.Servers.OpenWithTimeout(node, shortStatementTimeout)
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
		fmt.Fprintf(b, "%s=%s\n", stringOrNULL(name), stringOrNULL(value))
	}
	return errors.Join(rows.Err())
}

func stringOrNULL(s *string) string {
	if s == nil {
		return "NULL"
	}
	return *s
}
