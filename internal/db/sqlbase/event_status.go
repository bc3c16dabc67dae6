package sqlbase

// ALTER EVENT replaces an event's definer, character set and collation with those of the session,
// but keeps the bytes of its body. This file changes the status without these side effects.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
)

// alterSQL returns a statement that sets the status of the event and repeats its definer.
func (e scheduledEvent) alterSQL(statusClause string, isMariaDB bool) string {
	user, host := e.definer, ""
	if i := strings.LastIndexByte(e.definer, '@'); i >= 0 {
		user, host = e.definer[:i], e.definer[i+1:]
	}
	definer := QuoteIdentifier(user)
	if isRole := isMariaDB && host == ""; !isRole {
		definer += "@" + QuoteIdentifier(host)
	}
	return fmt.Sprintf("ALTER DEFINER=%s EVENT %s.%s %s", definer, QuoteIdentifier(e.schema), QuoteIdentifier(e.name), statusClause)
}

// setEventStatus runs ALTER EVENT in the event's own character set and collation. The binary log
// passes both on to the replicas.
func (s *Session) setEventStatus(ctx context.Context, e scheduledEvent, statusClause string) error {
	statement := e.alterSQL(statusClause, s.server.dialect.Flavor == flavor.MariaDB)
	rows, err := s.Conn.Query(ctx, fmt.Sprintf("SELECT CAST(CONVERT(%s USING %s) AS BINARY) AS encoded, CONVERT(%[1]s USING %[2]s) AS decoded",
		Quote(statement), QuoteIdentifier(e.charset)))
	switch {
	case err != nil:
		return err
	case rows[0]["decoded"] == statement:
		statement = rows[0]["encoded"]
	case statusClause == s.server.dialect.DisableOnReplicaClause:
		e.charset = sessionVariables["character_set_client"] // a replica must not write, even if that changes the event
	default:
		return RefusalError(fmt.Sprintf("its character set %s cannot represent its schema or definer: create the event again in a utf8mb4 session", e.charset))
	}

	err = s.Exec(ctx, fmt.Sprintf("SET character_set_client = %s, collation_connection = %s", Quote(e.charset), Quote(e.collation)), statement)
	if restoreErr := s.Exec(ctx, fmt.Sprintf("SET character_set_client = %s, character_set_connection = %s",
		sessionVariables["character_set_client"], sessionVariables["character_set_connection"])); restoreErr != nil {
		return errors.Join(err, restoreErr, s.Close()) // Quote is not safe in every character set
	}
	return err
}
