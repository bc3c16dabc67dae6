package client

import (
	"database/sql/driver"
	"errors"
	"reflect"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// txStatus is the transaction state that the server reports with every successful response. The
// zero value means that it is unknown.
type txStatus struct {
	known, inTransaction, autocommit bool
}

// readTxStatus returns the transaction status flags of the last response on a connection.
//
// Only the server knows whether a procedure, a script or completion_type has left a transaction
// open. The driver keeps the flags in an unexported field, and MySQL has no variable for them, so
// they are read by reflection. If the driver lacks that field, the status is unknown and no request
// is resent.
func readTxStatus(c driver.Conn) txStatus {
	const serverStatusInTrans, serverStatusAutocommit = 1, 2
	v := reflect.Indirect(reflect.ValueOf(c))
	if v.Kind() != reflect.Struct {
		return txStatus{}
	}
	if v = v.FieldByName("status"); !v.CanUint() {
		return txStatus{}
	}
	return txStatus{known: true, inTransaction: v.Uint()&serverStatusInTrans != 0, autocommit: v.Uint()&serverStatusAutocommit != 0}
}

// isCommitDeferred reports whether writes are known to take effect only at a later COMMIT. That is
// the case if a transaction is open or autocommit is off.
func (s txStatus) isCommitDeferred() bool { return s.known && (s.inTransaction || !s.autocommit) }

// isAutocommit reports whether autocommit is known to be on, with no open transaction.
func (s txStatus) isAutocommit() bool { return s.known && !s.isCommitDeferred() }

// session tracks the transaction state of one connection, and whether its requests may have
// committed data. It performs no I/O.
type session struct {
	initialStatus txStatus // The transaction status right after the login.
	status        txStatus // The transaction status after the last request.
	tx            transaction
}

// transaction describes the open transaction, whether it was begun by BeginTx or by an SQL
// statement.
type transaction struct {
	explicit  bool            // True if the transaction is a sql.Tx, which lasts until Commit or Rollback.
	attempt   *retryAttempt   // the Retry attempt that began the sql.Tx
	hasWrites bool            // True if a COMMIT could make a write permanent.
	committed bool            // True if a part of the transaction may already be committed.
	targets   map[string]bool // The tables and schemas that the transaction wrote to.
}

// request is an SQL statement, together with the transaction status and the Retry attempt that were
// current when it was sent.
type request struct {
	statement
	statusBefore txStatus
	attempt      *retryAttempt // The attempt is nil for a request outside of Retry.
}

// newRequest returns the request for a statement that is about to be sent.
func (s *session) newRequest(st statement, a *retryAttempt) request {
	if a == nil {
		a = s.tx.attempt
	}
	return request{statement: st, statusBefore: s.status, attempt: a}
}

// isInInitialState reports whether the session has the same transaction state as a new connection.
func (s *session) isInInitialState() bool {
	return s.status.known && s.status == s.initialStatus && !s.tx.explicit && !s.tx.hasWrites
}

// hasTransactionState reports whether a transaction is known to be open or the autocommit mode is
// known to have changed.
func (s *session) hasTransactionState() bool {
	return s.status.known && !s.isInInitialState() || len(s.tx.targets) > 0
}

// recordExecution records that the server has executed, or may have executed, the request r.
func (s *session) recordExecution(r request) {
	switch r.dataEffect {
	case effectUnknown:
		s.tx.hasWrites = true
		s.markCommitted(r)
	case effectWrite:
		s.tx.hasWrites = true
		if !r.statusBefore.isCommitDeferred() {
			s.markCommitted(r)
		}
	case effectCommit:
		if s.tx.hasWrites {
			s.markCommitted(r)
		}
	}
	if r.statusBefore.isCommitDeferred() {
		s.addWrittenTables(r.targets)
	}
}

func (s *session) markCommitted(r request) {
	s.tx.committed = true
	r.attempt.markCommitted()
}

func (s *session) addWrittenTables(names []string) {
	for _, name := range names {
		if s.tx.targets == nil {
			s.tx.targets = map[string]bool{}
		}
		if !s.tx.targets[name] {
			s.tx.targets[strings.Clone(name)] = true // Clone the name, because a substring would keep the whole query in memory.
		}
	}
}

// recordSuccess records the transaction status that came with the last packet of a successful
// request.
func (s *session) recordSuccess(r request, now txStatus) {
	s.status = now
	if !s.tx.explicit && (now.isAutocommit() || r.dataEffect == effectCommit || r.dataEffect == effectRollback) {
		s.tx = transaction{}
	}
}

// recordFailure records an error after which the connection may still be usable. An error packet
// has no status flags, so the transaction status is kept only if the error cannot have changed it.
func (s *session) recordFailure(r request, err error) {
	if r.dataEffect == effectUnknown || mayHaveChangedData(err) {
		s.recordExecution(r)
	}
	switch {
	case r.dataEffect != effectRead && r.dataEffect != effectWrite:
		s.status = txStatus{}
	case r.statusBefore.isAutocommit():
		s.recordSuccess(r, r.statusBefore)
	case !isStatementLevelError(err):
		s.status = txStatus{} // The error may have ended the transaction, as a deadlock does.
	}
}

// isStatementLevelError reports whether err is a data, constraint or syntax error. These errors
// roll back only the statement, not the transaction.
func isStatementLevelError(err error) bool {
	var server *mysql.MySQLError
	if !errors.As(err, &server) {
		return false
	}
	class := string(server.SQLState[:2])
	return class == "22" || class == "23" || class == "42"
}

// mayHaveLastingEffect reports whether any effect of r can remain after its connection is closed. rejected
// means that the server responded with a read-only error.
func (r request) mayHaveLastingEffect(rejected bool) bool {
	switch r.dataEffect {
	case effectUnknown:
		return true
	case effectRead, effectWrite:
		return !rejected && !r.statusBefore.isCommitDeferred()
	case effectCommit:
		return !rejected && (r.statusBefore.inTransaction || !r.statusBefore.known)
	}
	return false
}
