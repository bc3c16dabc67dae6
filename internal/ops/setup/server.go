package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/proc"
)

// server is this host's database server as it is found.
type server struct {
	version   string
	variables map[string]string
	clients   int      // sessions that are neither ours nor the server's own
	replicas  int      // that receive from it now
	follows   bool     // it is somebody's replica
	source    string   // whose, as it was told
	empty     bool     // nobody has put anything into it
	begun     bool     // it has Baton's tables: a cluster has run on it
	persisted []string // MySQL's SET PERSIST, as options
	process   proc.ID  // zero if it is not known
}

// identify reads what every version of every server answers.
func (a admin) identify(ctx context.Context) (s server, err error) {
	rows, err := a.run(ctx, "SHOW GLOBAL VARIABLES")
	if err != nil {
		return s, err
	}
	s.variables = map[string]string{}
	for _, r := range rows {
		if len(r) == 2 {
			s.variables[strings.ToLower(r[0])] = r[1]
		}
	}
	s.version = s.variables["version"]
	s.process, _ = proc.BySocket(ctx, a.socket) // the checks that need it are skipped without it
	return s, nil
}

// look asks a supported server everything else that the steps depend on.
func (a admin) look(ctx context.Context, s server, flavor string, own []string) (server, error) {
	const counts = `SELECT
		(SELECT COUNT(*) FROM information_schema.processlist WHERE command NOT LIKE 'Binlog Dump%%' AND command NOT IN ('Daemon', 'Slave_IO', 'Slave_SQL', 'Slave_worker', 'Connect')
			AND user NOT IN ('system user', 'event_scheduler') AND id <> CONNECTION_ID() AND user NOT IN (%s)),
		(SELECT COUNT(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%%')`
	status, host := "SHOW ALL SLAVES STATUS", 3
	if flavor == config.MySQL {
		status, host = "SHOW REPLICA STATUS", 1
	}
	rows, err := a.run(ctx, fmt.Sprintf(counts, sqlbase.QuoteList(own)), status)
	if err != nil {
		return s, err
	}
	_, _ = fmt.Sscan(rows[0][0]+" "+rows[0][1], &s.clients, &s.replicas)
	s.follows = len(rows) > 1
	if s.follows && len(rows[1]) > host {
		s.source = rows[1][host]
	}
	if flavor == config.MySQL && sqlbase.IsOn(s.variables["performance_schema"]) {
		if rows, err = a.run(ctx, "SELECT CONCAT('--', variable_name, '=', variable_value) FROM performance_schema.persisted_variables"); err != nil {
			return s, err
		}
		s.persisted = slices.Concat(rows...)
	}
	if rows, err = a.run(ctx, "SELECT 1 FROM information_schema.tables WHERE table_schema = "+sqlbase.Quote(db.Schema)); err != nil {
		return s, err
	}
	s.begun = len(rows) > 0

	// Besides schemas and accounts, data can be in the schemas that the server comes with.
	inSystemSchemas := `SELECT 1 FROM information_schema.tables WHERE table_schema IN ('mysql', 'sys') AND engine = 'InnoDB'
		AND table_name NOT IN ('gtid_slave_pos', 'innodb_index_stats', 'innodb_table_stats', 'transaction_registry', 'sys_config')`
	if flavor == config.MySQL {
		inSystemSchemas = `SELECT 1 FROM information_schema.innodb_tables WHERE space_type = 'Single'
			AND (name LIKE 'mysql/%' OR name LIKE 'sys/%') AND name <> 'sys/sys_config'`
	}
	rows, err = a.run(ctx, append(sqlbase.UserDataQueries(own...), inSystemSchemas, "SELECT 1 FROM information_schema.events",
		"SELECT 1 FROM information_schema.routines WHERE routine_schema = 'test'")...)
	s.empty = err == nil && len(rows) == 0 && !s.follows && s.replicas == 0
	return s, err
}

// resolvesNames reports whether accounts can match clients by host name.
func (s server) resolvesNames() bool { return !sqlbase.IsOn(s.variables["skip_name_resolve"]) }

// lines are the options that the server's option file is to have. What somebody has
// chosen already, and serves as well, is left to him; what an earlier file of ours has
// stays in it.
func (s server) lines(options []generate.Option, ours string) (lines []generate.Option) {
	for _, o := range options {
		chosen := slices.Contains([]string{"server_id", "bind_address", "log_bin", "slave_parallel_threads"}, o.Name) ||
			o.Install != "" && !s.empty
		if !chosen || !s.has(o) || strings.Contains(ours, "\n"+o.Name+" = ") {
			lines = append(lines, o)
		}
	}
	return lines
}

// lacks are the options that the running server has not got as they must be. One that
// only says how the server comes up is none of them.
func (s server) lacks(options []generate.Option) (missing []generate.Option) {
	for _, o := range options {
		if o.TakesEffect != generate.StartupOnly && !s.has(o) {
			missing = append(missing, o)
		}
	}
	return missing
}

func (s server) has(o generate.Option) bool {
	now, there := s.variables[strings.TrimPrefix(o.Name, "loose_")]
	switch {
	case o.Install != "":
		_, there = s.variables[o.Variable]
		return there
	case o.Name == "server_id":
		// Whoever takes part in replication has chosen it; 1 is what they all come with.
		return now != "0" && (now != "1" || s.replicas > 0 || s.follows)
	case o.Name == "slave_parallel_threads":
		return now != "0"
	}
	return there && slices.ContainsFunc(append([]string{o.Value}, o.Alternatives...),
		func(v string) bool { return strings.EqualFold(v, now) })
}
