package sqlbase

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"time"
)

const (
	// fullProcessListSQL has the same first columns as SHOW PROCESSLIST.
	fullProcessListSQL = "SELECT id, user, host, db, command, time, state, info FROM information_schema.processlist"
	// briefQueryLength is the length in bytes up to which SHOW PROCESSLIST certainly shows a whole statement.
	briefQueryLength = 90
)

// queryProcessList lists all other sessions.
func (s *Server) queryProcessList(ctx context.Context, l *Connection) ([]processEntry, error) {
	return s.scanProcessList(ctx, l, fullProcessListSQL+" WHERE id <> CONNECTION_ID()")
}

// queryBriefProcessList lists all sessions, including its own, and may truncate their statements.
// It is for steps that block clients: SHOW PROCESSLIST needs no temporary table, and is therefore
// several times faster. It is not used if it reads the Performance Schema, which can omit sessions.
func (s *Server) queryBriefProcessList(ctx context.Context, l *Connection) ([]processEntry, error) {
	mayOmit, err := l.QueryValue(ctx, "SELECT @@global.performance_schema_show_processlist")
	switch {
	case err != nil && ErrorCode(err) != ErUnknownVariable:
		return nil, err
	case IsOn(mayOmit):
		return s.scanProcessList(ctx, l, fullProcessListSQL)
	}
	return s.scanProcessList(ctx, l, "SHOW PROCESSLIST")
}

func (s *Server) scanProcessList(ctx context.Context, l *Connection, query string) (all []processEntry, err error) {
	rows, err := l.Conn.QueryContext(ctx, query)
	if err != nil {
		return nil, redactInternalSQLError(err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var id, user, host, command, age, state, info, unused sql.RawBytes
	into := []any{&id, &user, &host, &unused, &command, &age, &state, &info}
	for len(into) < len(columns) { // MariaDB and Percona Server have more
		into = append(into, &unused)
	}
	internalUsers := append(strings.Split(strings.ReplaceAll(systemUsers, "'", ""), ", "), s.Agent.User, s.Writer.User)
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		c := processEntry{command: string(command), state: string(state)}
		c.Thread, c.Age = ParseNumber(string(id)), time.Duration(ParseNumber(string(age)))*time.Second
		c.User, c.Host, c.Query = string(user), string(host), string(info)
		c.isInternal = slices.Contains(internalUsers, c.User) || c.isBinlogDump() || c.command == "Daemon"
		all = append(all, c)
	}
	return all, redactInternalSQLError(rows.Err())
}

func (c processEntry) isBinlogDump() bool { return strings.HasPrefix(c.command, "Binlog Dump") }

// isClient reports whether the session belongs to a client that has authenticated.
func (c processEntry) isClient() bool { return !c.isInternal && c.command != "Connect" }

// isRunningClientStatement requires a statement, because a session whose statement was interrupted has
// the command Killed until its client sends the next one. MariaDB shows the command Busy and no statement
// for a session that it could not lock at that moment. Such a session may be running one.
func (c processEntry) isRunningClientStatement() bool {
	return c.isClient() && (c.command == "Busy" || c.command != "Sleep" && c.Query != "")
}

// isRunningEventStatement reports whether a scheduled event runs a statement. The server shows its session with
// the command Connect.
func (c processEntry) isRunningEventStatement() bool {
	return !c.isInternal && c.command == "Connect" && c.Query != ""
}

func (c processEntry) isRunningStatement() bool {
	return c.isRunningClientStatement() || c.isRunningEventStatement()
}

// isLoggingIn reports whether the client has not authenticated yet.
func (c processEntry) isLoggingIn() bool {
	return !c.isInternal && c.command == "Connect" && !c.isRunningEventStatement()
}
