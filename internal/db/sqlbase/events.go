package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// scheduledEvent is an event of the server's event scheduler.
//
// A replica stores every event as SLAVESIDE_DISABLED (REPLICA_SIDE_DISABLED since MySQL 8.2),
// whether or not it is enabled on the primary, and keeps this status after promotion. The primary
// therefore records the enabled events in Baton's schema, and the next primary reads them from
// there. When the new primary runs ALTER EVENT … ENABLE, its replicas again store the event as
// SLAVESIDE_DISABLED, and so does the old primary. Tested on MariaDB 10.11 and MySQL 9.7.
type scheduledEvent struct {
	schema, name, definer, status string
	charset, collation            string // character_set_client and collation_connection of the session that created it
	alteredAt                     uint64 // LAST_ALTERED, in Unix seconds
	isAlteredLocally              bool   // the last change is from this server, and not from replication
}

func (e scheduledEvent) String() string { return e.schema + "." + e.name }

func listEvents(ctx context.Context, l *Connection) ([]scheduledEvent, error) {
	got, err := l.Query(ctx, `SELECT event_schema AS s, event_name AS n, definer AS definer, status AS status,
		character_set_client AS cs, collation_connection AS co,
		FLOOR(UNIX_TIMESTAMP(last_altered)) AS altered, originator = @@server_id AS is_local FROM information_schema.events ORDER BY 1, 2`)
	if err != nil {
		return nil, fmt.Errorf("list scheduled events: %w", err)
	}
	var all []scheduledEvent
	for _, row := range got {
		all = append(all, scheduledEvent{row["s"], row["n"], row["definer"], row["status"], row["cs"], row["co"],
			ParseNumber(row["altered"]), IsOn(row["is_local"])})
	}
	return all, nil
}

// readSavedEventStates returns the enabled state of each event, as recorded by the primary.
func readSavedEventStates(ctx context.Context, l *Connection) (map[string]bool, error) {
	got, err := l.Query(ctx, "SELECT schema_name, event_name, enabled FROM baton.events")
	if err != nil && ProbeOutcomeOf(err) != db.VerdictNoSchema {
		return nil, fmt.Errorf("read which scheduled events were enabled: %w", err)
	}
	wasEnabled := map[string]bool{}
	for _, row := range got {
		wasEnabled[scheduledEvent{schema: row["schema_name"], name: row["event_name"]}.String()] = IsOn(row["enabled"])
	}
	return wasEnabled, nil
}

// coveredUntil returns the newest LAST_ALTERED that the record covers. The record has it as the name of
// a row without a schema. An agent of an earlier version deletes that row.
func coveredUntil(wasEnabled map[string]bool) (second uint64, isKnown bool) {
	for name := range wasEnabled {
		if text, is := strings.CutPrefix(name, "."); is {
			if second, err := strconv.ParseUint(text, 10, 64); err == nil {
				return second, true
			}
		}
	}
	return 0, false
}

// isNewerThanRecord reports whether an earlier primary has altered the event after its last record, so
// that the recorded state may be wrong.
func (e scheduledEvent) isNewerThanRecord(wasEnabled map[string]bool) bool {
	second, isKnown := coveredUntil(wasEnabled)
	return isKnown && e.isReplicaSideDisabled() && !e.isAlteredLocally && e.alteredAt > second
}

// hasUnknownState reports whether the event is disabled as on a replica, and the record does not show whether
// it should run.
func (e scheduledEvent) hasUnknownState(wasEnabled map[string]bool) bool {
	_, isRecorded := wasEnabled[e.String()]
	return e.isReplicaSideDisabled() && (!isRecorded || e.isNewerThanRecord(wasEnabled))
}

// ListUnknownEvents implements db.Server.
func (s *Server) ListUnknownEvents(ctx context.Context) (names []string, err error) {
	err = s.ObserveConn.Use(ctx, func(l *Connection) error {
		events, err := listEvents(ctx, l)
		if err != nil {
			return err
		}
		wasEnabled, err := readSavedEventStates(ctx, l)
		for _, e := range events {
			if e.hasUnknownState(wasEnabled) {
				names = append(names, e.String())
			}
		}
		return err
	})
	return names, err
}

// SaveScheduledEventStates implements db.Server. Calls run one at a time: otherwise an older reading
// could be committed last, or the two transactions could deadlock.
func (s *Server) SaveScheduledEventStates(ctx context.Context) (changed bool, err error) {
	if err := s.eventRecord.Acquire(ctx, 1); err != nil {
		return false, fmt.Errorf("wait for the previous record of scheduled events: %w", err)
	}
	defer s.eventRecord.Release(1)

	var changes []string
	err = s.ObserveConn.Use(ctx, func(l *Connection) error {
		events, err := listEvents(ctx, l)
		if err != nil {
			return err
		}
		wasEnabled, err := readSavedEventStates(ctx, l)
		changes = eventStateUpdateStatements(events, wasEnabled)
		return err
	})
	if err != nil || len(changes) == 0 {
		return false, err
	}
	l, err := s.DialWithWriteProbeAccount(ctx)
	if err != nil {
		return false, fmt.Errorf("record scheduled events: %w", err)
	}
	defer l.Close()
	for _, q := range append(append([]string{"BEGIN"}, changes...), "COMMIT") {
		if err := l.Exec(ctx, q); err != nil {
			return false, fmt.Errorf("record scheduled events: %w", ClassifyError(err))
		}
	}
	return true, nil
}

// eventStateUpdateStatements returns the statements that update the table baton.events, which
// stores whether each scheduled event is enabled. If an event is still SLAVESIDE_DISABLED, its row
// keeps the saved enabled flag, unless that is outdated.
func eventStateUpdateStatements(events []scheduledEvent, wasEnabled map[string]bool) []string {
	var changes []string
	exists := map[string]bool{}
	var newest uint64
	for _, e := range events {
		exists[e.String()], newest = !e.isNewerThanRecord(wasEnabled), max(newest, e.alteredAt)
		enabled := e.status == "ENABLED"
		if before, known := wasEnabled[e.String()]; e.isReplicaSideDisabled() || known && before == enabled {
			continue
		}
		changes = append(changes, fmt.Sprintf("REPLACE INTO baton.events VALUES (%s, %s, %t)",
			Quote(e.schema), Quote(e.name), enabled))
	}
	if name := strconv.FormatUint(newest, 10); newest > 0 {
		if second, _ := coveredUntil(wasEnabled); second != newest {
			changes = append(changes, fmt.Sprintf("REPLACE INTO baton.events VALUES ('', '%s', false)", name))
		}
		exists["."+name] = true
	}

	for name := range wasEnabled {
		if !exists[name] {
			changes = append(changes, "DELETE FROM baton.events WHERE CONCAT(schema_name, '.', event_name) = "+Quote(name))
		}
	}
	return changes
}

// isReplicaSideDisabled reports whether the scheduled event still has the status SLAVESIDE_DISABLED
// or REPLICA_SIDE_DISABLED, which replication gave it.
func (e scheduledEvent) isReplicaSideDisabled() bool {
	return strings.HasSuffix(e.status, "SIDE_DISABLED")
}

// wouldBlockNextEvent reports whether the last error would repeat for the next event, with another wait.
func wouldBlockNextEvent(failed []error) bool {
	if len(failed) == 0 {
		return false
	}
	last := failed[len(failed)-1]
	return ProbeOutcomeOf(last) == db.VerdictLockWait || IsConnectionBroken(ignoreDriverRefusal(last))
}

// EnableScheduledEvents implements db.PrimaryOps.
func (s *Session) EnableScheduledEvents(ctx context.Context) (enabled, unknown []string, err error) {
	err = s.RunStepBesideReplication(ctx, "restore the status of scheduled events", func() error {
		// Check read_only explicitly, because the agent's account bypasses it.
		readOnly, err := s.Conn.QueryValue(ctx, "SELECT @@global.read_only")
		if err != nil {
			return err
		}
		if IsReadOnly(readOnly) {
			return db.ErrReadOnly
		}
		events, err := listEvents(ctx, s.Conn)
		if err != nil {
			return err
		}
		wasEnabled, err := readSavedEventStates(ctx, s.Conn)
		if err != nil {
			return err
		}
		var failed []error
		for _, e := range events {
			switch {
			case !e.isReplicaSideDisabled(), wouldBlockNextEvent(failed):
			case e.hasUnknownState(wasEnabled):
				unknown = append(unknown, e.String())
			case wasEnabled[e.String()]:
				if err := s.setEventStatus(ctx, e, "ENABLE"); err != nil {
					failed = append(failed, fmt.Errorf("enable event %s: %w", e, err))
					continue
				}
				enabled = append(enabled, e.String())
			default:
				if err := s.setEventStatus(ctx, e, "DISABLE"); err != nil {
					failed = append(failed, fmt.Errorf("set event %s to DISABLED: %w", e, err))
				}
			}
		}

		if len(events) > 0 && len(failed) == 0 {
			// The next primary would distrust the events that were just altered. A failure only delays the record.
			_, _ = s.server.SaveScheduledEventStates(ctx)
		}
		return errors.Join(failed...)
	})

	return enabled, unknown, err
}

// DisableScheduledEvents implements db.PrimaryOps.
func (s *Session) DisableScheduledEvents(ctx context.Context) (disabled []string, err error) {
	err = s.RunStepBesideReplication(ctx, "disable scheduled events", func() error {
		events, err := listEvents(ctx, s.Conn)
		if err != nil {
			return err
		}
		if err := s.Exec(ctx, "SET SESSION sql_log_bin = 0, lock_wait_timeout = 1"); err != nil {
			return err
		}
		var failed []error
		for _, e := range events {
			if e.status != "ENABLED" || wouldBlockNextEvent(failed) {
				continue
			}
			if err := s.setEventStatus(ctx, e, s.server.dialect.DisableOnReplicaClause); err != nil {
				failed = append(failed, fmt.Errorf("disable event %s: %w", e, err))
				continue
			}
			disabled = append(disabled, e.String())
		}
		return errors.Join(append(failed, s.Exec(ctx, "SET SESSION sql_log_bin = 1, lock_wait_timeout = 5"))...)
	})
	return disabled, err
}
