package sqlbase

import (
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/redact"
)

// redactedError is a server error whose message contains no row values. ErrorCode and ProbeOutcomeOf
// still see the original error.
type redactedError struct{ original *mysql.MySQLError }

func (e redactedError) Error() string {
	return fmt.Sprintf("Error %d (%s): %s", e.original.Number, e.original.SQLState[:],
		redact.ServerMessage(int(e.original.Number), e.original.Message))
}

func (e redactedError) Unwrap() error { return e.original }

// redactInternalSQLError removes data values from the error of one of Baton's own statements. These
// statements may contain a password, or the rows that a rewind (the undoing of errant transactions)
// restores.
func redactInternalSQLError(err error) error {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok && redact.IsDataError(int(e.Number), string(e.SQLState[:])) {
		return redactedError{e}
	}
	return err
}

// redactUserSQLError removes data values from the error of a user-defined statement, because that
// statement may read any row.
func redactUserSQLError(err error) error {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	if _, refused := flavor.RemedyForAccountError(ErrorCode(err)); !ok || refused {
		return err
	}
	return redactedError{e}
}
