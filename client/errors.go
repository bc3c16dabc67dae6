package client

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"weak"

	"github.com/go-sql-driver/mysql"
)

// ErrNoPrimary means that no writable primary was found within [Options.Wait], or before the
// context ended. It is returned wrapped in another error.
var ErrNoPrimary = errors.New("no primary")

// ErrClosed is returned by a connector that has been closed.
var ErrClosed = errors.New("client: the connector is closed")

// Error is returned by a statement or commit that failed because its connection was lost or its
// server became read-only, and that was not resent. The connection is closed, and an open
// transaction is rolled back.
type Error struct {
	// Err is the driver or server error that ended the request.
	Err error
	// MayHaveActed is true if the request, or an earlier part of its transaction, may have been
	// applied. See the function [MayHaveActed].
	MayHaveActed bool

	rolledBackWrites *writtenTables
}

// Error implements the error interface.
func (e *Error) Error() string {
	if e.MayHaveActed {
		return fmt.Sprintf("outcome unknown, the request or a part of it may have been applied: %v", e.Err)
	}
	return fmt.Sprintf("the connection was lost, and the request was not applied: %v", e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// MayHaveActed reports whether the operation that returned err may have changed data, completely or
// in part. It returns false only if the data is known to be unchanged, so it returns true for a nil
// error.
//
// The result is false if nothing was sent, if the server rejected a single statement, or if the
// connection ended inside a transaction of which nothing was committed.
//
// A procedure, a compound statement, a multi-statement request and DDL can commit. Once such a
// request has reached the server, the result is true for every error of the request. The result is
// also true if the connection ends later in the same transaction.
//
// Non-transactional tables (MyISAM, Aria, MEMORY) may have changed despite a false result in two
// cases: the connection was lost inside a transaction, or a statement failed after it had changed
// some rows. [Retry] checks for such tables before it repeats a transaction.
func MayHaveActed(err error) bool {
	var failure *Error
	var server *mysql.MySQLError
	if errors.As(err, &failure) {
		return failure.MayHaveActed
	}
	if errors.As(err, &server) && isMarkedMaybeApplied(server) {
		return true
	}
	return mayHaveChangedData(err)
}

// mayHaveChangedData reports whether a failed request may have changed data, based only on its
// error.
func mayHaveChangedData(err error) bool {
	var server *mysql.MySQLError
	switch {
	case errors.Is(err, ErrNoPrimary), errors.Is(err, ErrClosed), errors.Is(err, driver.ErrBadConn), errors.Is(err, sql.ErrConnDone):
		return false
	case errors.As(err, &server):
		switch server.Number {
		case 1180, 1317, 3100: // The codes mean: error during COMMIT, query interrupted, replication hook error.
			return true
		}
		return isReadOnlyError(err) || isConnectionLost(err)
	}
	return true
}

// markMaybeAppliedIf returns err unchanged if mayHaveActed is false. Otherwise it returns an
// equivalent error for which [MayHaveActed] reports that data may have changed.
func markMaybeAppliedIf(mayHaveActed bool, err error) error {
	if !mayHaveActed || MayHaveActed(err) {
		return err
	}
	switch err := err.(type) {
	case *mysql.MySQLError:
		return copyAsMaybeApplied(err)
	case *Error:
		return &Error{Err: err.Err, MayHaveActed: true}
	}
	return &Error{Err: err, MayHaveActed: true}
}

// maybeAppliedErrors is the set of server errors that were returned after data may have been
// committed. A wrapper cannot mark these errors, because applications and libraries assert the type
// *mysql.MySQLError.
var maybeAppliedErrors sync.Map // It maps a memory address to a weak pointer, because addresses are reused.

// copyAsMaybeApplied returns a copy of err and registers the copy in maybeAppliedErrors until it is
// garbage collected.
func copyAsMaybeApplied(err *mysql.MySQLError) error {
	copied := *err
	address, entry := reflect.ValueOf(&copied).Pointer(), weak.Make(&copied)
	maybeAppliedErrors.Store(address, entry)
	runtime.AddCleanup(&copied, func(address uintptr) { maybeAppliedErrors.CompareAndDelete(address, entry) }, address)
	return &copied
}

func isMarkedMaybeApplied(err *mysql.MySQLError) bool {
	entry, ok := maybeAppliedErrors.Load(reflect.ValueOf(err).Pointer())
	return ok && entry.(weak.Pointer[mysql.MySQLError]).Value() == err
}

// isReadOnlyError reports whether a server rejected a statement because it is read-only.
func isReadOnlyError(err error) bool {
	var refused *mysql.MySQLError
	if !errors.As(err, &refused) {
		return false
	}
	switch refused.Number {
	case 1290: // ER_OPTION_PREVENTS_STATEMENT; options other than read_only also cause it.
		return strings.Contains(refused.Message, "read-only") || strings.Contains(refused.Message, "read_only")
	case 1836: // This code is ER_READ_ONLY_MODE.
		return true
	}
	return false
}

// isPermanentLoginError reports whether a login failed for a reason that a retry cannot fix.
// Unlisted errors count as transient, because proxies have their own codes for a missing backend.
func isPermanentLoginError(err error) bool {
	var refused *mysql.MySQLError
	if errors.As(err, &refused) {
		switch refused.Number {
		case 1044, 1045, 1049, 1102, 1698, // Access is denied, or the database is unknown.
			1129, 1130, // The client's host is blocked or not allowed.
			1251, 1275, 1524, 3159, // The authentication method or an insecure transport is rejected.
			1820, 1862, 3118, 3955, 4150, 4151, // The password has expired, or the account is locked.
			1054, 1064, 1115, 1193, 1227, 1229, 1231, 1232, 1238, 1253, 1273, 1298, 1621: // A DSN parameter is invalid.
			return true
		}
		return false
	}
	var certificate *tls.CertificateVerificationError
	return errors.As(err, &certificate) || errors.Is(err, mysql.ErrNoTLS) || errors.Is(err, mysql.ErrUnknownPlugin) ||
		errors.Is(err, mysql.ErrCleartextPassword) || errors.Is(err, mysql.ErrNativePassword) || errors.Is(err, mysql.ErrOldPassword)
}

// isConnectionLost reports whether err means that the connection to the server has ended.
func isConnectionLost(err error) bool {
	var refused *mysql.MySQLError
	if err == nil || errors.Is(err, driver.ErrSkip) || errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	if errors.As(err, &refused) {
		switch refused.Number {
		case 1053, 1927, 3169, // The server shuts down, or the session was killed.
			1152, 1158, 1159, 1160, 1161, // The server reports a network error.
			2006, 2013: // a proxy has lost its backend
			return true
		}
		return false
	}
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, mysql.ErrInvalidConn) || isNetworkError(err)
}
