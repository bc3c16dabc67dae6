package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// Error numbers of MariaDB (its Knowledge Base, "MariaDB Error Codes") and MySQL
// (MySQL 9.x Error Message Reference). Those from 3000 on are only MySQL's, 1927
// and 1969 only MariaDB's.
const (
	ErDiskFull          = 1021
	ErErrorOnWrite      = 1026
	ErTooManyConns      = 1040
	ErUnknownDatabase   = 1049
	ErServerShutdown    = 1053
	ErUnknownThread     = 1094
	ErTableFull         = 1114
	ErUnknownVariable   = 1193
	ErSourceInfoLost    = 1201 // ER_MASTER_INFO
	ErNoSuchTable       = 1146
	ErNoSuchSlaveLog    = 1220
	ErLockWaitTimeout   = 1205
	ErReadOnly          = 1290
	ErQueryInterrupted  = 1317
	ErReadOnlyTx        = 1792
	ErWorkersWereKilled = 1802 // ER_MTA_CHANGE_SOURCE_CANT_RUN_WITH_GAPS
	ErReadOnlyMode      = 1836
	ErApplierInfoLost   = 1872 // ER_REPLICA_RLI_INIT_REPOSITORY
	ErConnectionKilled  = 1927
	ErNoTableInEngine   = 1932
	ErStatementTimedOut = 1969
	CrSSLConnection     = 2026 // of the client library in a replica
	ErSessionWasKilled  = 3169
	ErIdleTooLong       = 4031
)

// Code returns the server's error number; 0 if the server did not send err.
func Code(err error) uint16 {
	var e *mysql.MySQLError
	if errors.As(err, &e) {
		return e.Number
	}
	return 0
}

// Breaks reports whether a connection is of no use after err: the server did
// not send it, or said goodbye with it.
func Breaks(err error) bool {
	if err == nil {
		return false
	}
	switch Code(err) {
	case 0, ErServerShutdown, ErConnectionKilled, ErSessionWasKilled, ErIdleTooLong:
		return true
	}
	return false
}

// Verdict says in Baton's words what an error means.
func Verdict(err error) db.Verdict {
	if _, refused := flavor.RemedyForRefusal(Code(err)); refused || noWayIn(err) {
		return db.VerdictDenied
	}
	switch Code(err) {
	case ErTooManyConns:
		return db.VerdictTooManyConnections
	case ErLockWaitTimeout:
		return db.VerdictLockWait
	case ErReadOnly, ErReadOnlyMode, ErReadOnlyTx:
		return db.VerdictReadOnly
	case ErNoSuchTable, ErUnknownDatabase:
		return db.VerdictNoSchema
	case ErDiskFull, ErTableFull:
		return db.VerdictDiskFull
	case ErConnectionKilled, ErSessionWasKilled, ErQueryInterrupted:
		return db.VerdictKilled
	case ErServerShutdown, ErIdleTooLong:
		return db.VerdictConnectionLost
	case 0:
		if errors.Is(err, db.ErrReadOnly) {
			return db.VerdictReadOnly
		}
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			return db.VerdictTimeout
		}
		return db.VerdictConnectionLost
	}

	// As the C library and the servers word ENOSPC, EROFS and EIO, whichever
	// statement met them.
	original, _ := errors.AsType[*mysql.MySQLError](err) // err may be redacted
	text := original.Message
	has := func(signs ...string) bool {
		return slices.ContainsFunc(signs, func(s string) bool { return strings.Contains(text, s) })
	}
	switch {
	case has("No space left", "Errcode: 28 ", "OS errno 28 ", "Got error 28 "):
		return db.VerdictDiskFull
	case has("Read-only file system", "Errcode: 30 ", "OS errno 30 ", "Errcode: 5 ", "OS errno 5 ", "Input/output error"):
		return db.VerdictDiskReadOnly
	case misfit(err):
		return db.VerdictBadStatement
	}

	return db.VerdictFailed
}

// misfit reports an error that the standard (SQLSTATE) ascribes to the statement: its
// syntax, the names in it, its values. A table that the engine has lost is the server's.
func misfit(err error) bool {
	var e *mysql.MySQLError
	if !errors.As(err, &e) || e.Number == ErNoTableInEngine {
		return false
	}
	return slices.Contains([]string{"21", "22", "23", "3D", "42"}, string(e.SQLState[:2]))
}

// noWayIn reports that client and server find no way for the account to log in. The
// server has answered by then.
func noWayIn(err error) bool {
	return dbtls.IsError(err) || slices.ContainsFunc([]error{mysql.ErrUnknownPlugin, mysql.ErrNativePassword, mysql.ErrOldPassword,
		mysql.ErrCleartextPassword, mysql.ErrNoTLS},
		func(known error) bool { return errors.Is(err, known) })
}

// refusedTo says whose account was turned away, if that is what err says.
func refusedTo(user string, err error) error {
	var known *db.AccountRefusedError
	if Verdict(err) != db.VerdictDenied || errors.As(err, &known) {
		return err
	}
	mend, _ := flavor.RemedyForRefusal(Code(err))
	return &db.AccountRefusedError{User: user, Err: err, Hint: mend}
}

// InOurWords wraps the errors that callers of package db act on.
func InOurWords(err error) error {
	switch Verdict(err) {
	case db.VerdictLockWait:
		return fmt.Errorf("%w: %w", db.ErrLockWait, err)
	case db.VerdictReadOnly:
		return fmt.Errorf("%w: %w", db.ErrReadOnly, err)
	}
	return err
}
