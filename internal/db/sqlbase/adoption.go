package sqlbase

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

var (
	_ db.AdoptionInspector = (*Server)(nil)
	_ db.ChannelResumer    = (*Session)(nil)
)

// HasUserRows implements db.AdoptionInspector. It uses a separate connection, because a table may be
// locked.
func (s *Server) HasUserRows(ctx context.Context) (bool, error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return false, err
	}
	defer l.Close()
	tables, err := l.Query(ctx, "SELECT table_schema AS db, table_name AS name FROM information_schema.tables "+
		"WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND engine <> 'MEMORY' AND table_schema NOT IN ("+QuoteList(append([]string{db.Schema}, systemSchemas...))+")")
	if err != nil {
		return false, fmt.Errorf("list the user tables: %w", err)
	}
	for _, t := range tables {
		rows, err := l.Query(ctx, "SELECT 1 FROM "+QuoteIdentifier(t["db"])+"."+QuoteIdentifier(t["name"])+" LIMIT 1")
		if err != nil || len(rows) > 0 {
			return len(rows) > 0, err
		}
	}
	return false, nil
}

// ResumeChannel implements db.ChannelResumer.
func (s *Session) ResumeChannel(ctx context.Context) error {
	return s.RunStep(ctx, "start the existing replication channel", func() error {
		return s.Exec(ctx, StartChannelSQL(s.server.dialect.Flavor, s.Conn.Version, "", "IO_THREAD, SQL_THREAD"))
	})
}

// StartChannelSQL returns the statement that starts the given threads of one replication channel.
func StartChannelSQL(flavorName, version, channel, threads string) string {
	if flavorName == flavor.MySQL {
		return flavor.TranslatorForVersion(version).Translate("START REPLICA ") + threads + " FOR CHANNEL " + Quote(channel)
	}
	return "START SLAVE " + Quote(channel) + " " + threads
}
