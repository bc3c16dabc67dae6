package sqlbase

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// BinaryLogs implements db.Auditing.
func (s *Server) BinaryLogs(ctx context.Context) (paths []string, err error) {
	err = s.Look.Use(ctx, func(l *Link) error {
		at, err := l.Query(ctx, "SELECT @@global.log_bin_basename AS base, @@datadir AS data")
		if err != nil {
			return err
		}
		dir := filepath.Dir(at[0]["base"])
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(at[0]["data"], dir)
		}
		logs, err := l.Query(ctx, "SHOW BINARY LOGS")
		if err != nil {
			return err
		}
		paths = nil
		for _, row := range logs {
			paths = append(paths, filepath.Join(dir, filepath.Base(row["Log_name"])))
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list the binary logs: %w", InOurWords(err))
	}
	return paths, nil
}

// AskRows implements db.Auditing, on a connection of its own.
func (s *Server) WithSnapshot(ctx context.Context, f func(db.QueryFunc) error) error {
	l, err := s.dialer(s.Agent, false, nil)(ctx)
	if err != nil {
		return fmt.Errorf("ask for rows: %w", InOurWords(err))
	}
	defer l.Close()
	if err := l.Exec(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"); err != nil {
		return fmt.Errorf("ask for rows: %w", InOurWords(err))
	}
	return f(func(query string) ([]map[string]string, error) { return l.Query(ctx, query) })
}

// DescribeTable implements db.Auditing.
func (s *Server) DescribeTable(ctx context.Context, database, table string) (t db.Table, err error) {
	err = s.Look.Use(ctx, func(l *Link) error {
		got, err := l.Query(ctx, `SELECT c.column_name AS name, c.data_type AS type, c.column_type AS whole, c.character_set_name AS charset,
			c.extra AS extra, c.column_key AS part, t.engine AS engine, t.table_type AS kind
			FROM information_schema.columns c JOIN information_schema.tables t ON t.table_schema = c.table_schema AND t.table_name = c.table_name
			WHERE c.table_schema = ? AND c.table_name = ? ORDER BY c.ordinal_position`, database, table)
		if err != nil {
			return err
		}
		t = db.Table{}
		for _, row := range got {
			t.Engine, t.SystemVersioned = row["engine"], row["kind"] == "SYSTEM VERSIONED"
			extra := strings.ToUpper(row["extra"])
			t.Columns = append(t.Columns, db.Column{
				Name: row["name"], Type: strings.ToLower(row["type"]), Charset: row["charset"],
				Unsigned:     strings.Contains(strings.ToLower(row["whole"]), "unsigned"),
				Generated:    strings.Contains(extra, "VIRTUAL GENERATED") || strings.Contains(extra, "STORED GENERATED"),
				InPrimaryKey: row["part"] == "PRI",
			})
		}
		return nil
	})
	if err != nil {
		return db.Table{}, fmt.Errorf("describe the table %s.%s: %w", database, table, InOurWords(err))
	}
	return t, nil
}

// LongLog is how long a binary log is whose reading takes longer than beginning another.
const LongLog = 4 << 20

// BeginLog implements db.Serving.
func (s *Session) RotateLargeBinlog(ctx context.Context) error {
	return s.EndLog(ctx, func() (int, error) { return LongLog, nil })
}

// EndLog begins a new binary log if the present one is as long as the kind of server bears,
// which is asked only if it is long at all: clients wait.
func (s *Session) EndLog(ctx context.Context, bears func() (int, error)) error {
	return s.Step(ctx, "begin a new binary log", func() error {
		logs, err := s.Link.Query(ctx, "SHOW BINARY LOGS")
		if err != nil || len(logs) == 0 {
			return err
		}
		size := Number(logs[len(logs)-1]["File_size"])
		if size < LongLog {
			return nil
		}
		if long, err := bears(); err != nil || size < uint64(long) {
			return err
		}
		return s.Exec(ctx, "FLUSH LOCAL BINARY LOGS")
	})
}
