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

// serverStatus returns the status flags of the last response on a connection.
//
// Only the server knows whether a procedure, a script or completion_type has left a transaction
// open. The driver keeps the flags but does not export them, and MySQL has no variable for
// them, so they are read by reflection. With a driver that lacks the field the status is
// unknown, and nothing is resent.
func serverStatus(c driver.Conn) txStatus {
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

// defersCommit reports whether a write is certain to wait for a COMMIT.
func (s txStatus) defersCommit() bool { return s.known && (s.inTransaction || !s.autocommit) }

// isAutocommit reports whether it is certain that no transaction is open.
func (s txStatus) isAutocommit() bool { return s.known && !s.defersCommit() }

// session tracks what the requests on one connection may have made permanent. It performs no I/O.
type session struct {
	initial txStatus // after login
	status  txStatus // after the last request
	tx      transaction
}

// transaction describes the open transaction, however it was begun.
type transaction struct {
	explicit  bool            // begun as a sql.Tx, which lasts until Commit or Rollback
	attempt   *attempt        // the Retry attempt that began the sql.Tx
	hasWrites bool            // a COMMIT could make something permanent
	committed bool            // a part of it may already be permanent
	targets   map[string]bool // tables and schemas that it wrote to
}

// request is a statement and the circumstances in which it was sent.
type request struct {
	statement
	before  txStatus
	attempt *attempt // nil outside Retry
}

// start returns the request for a statement that is about to be sent.
func (s *session) start(st statement, a *attempt) request {
	if a == nil {
		a = s.tx.attempt
	}
	return request{statement: st, before: s.status, attempt: a}
}

// isClean reports whether a new connection would be in the same transaction state.
func (s *session) isClean() bool {
	return s.status.known && s.status == s.initial && !s.tx.explicit && !s.tx.hasWrites
}

// hasState reports whether a transaction is open or the autocommit mode has been changed, as
// far as that is known.
func (s *session) hasState() bool {
	return s.status.known && !s.isClean() || len(s.tx.targets) > 0
}

// executed records that the server has executed r, or may have.
func (s *session) executed(r request) {
	switch r.effect {
	case effectUnknown:
		s.tx.hasWrites = true
		s.markCommitted(r)
	case effectWrite:
		s.tx.hasWrites = true
		if !r.before.defersCommit() {
			s.markCommitted(r)
		}
	case effectCommit:
		if s.tx.hasWrites {
			s.markCommitted(r)
		}
	}
	if r.before.defersCommit() {
		s.addTargets(r.targets)
	}
}

func (s *session) markCommitted(r request) {
	s.tx.committed = true
	r.attempt.markCommitted()
}

func (s *session) addTargets(names []string) {
	for _, name := range names {
		if s.tx.targets == nil {
			s.tx.targets = map[string]bool{}
		}
		if !s.tx.targets[name] {
			s.tx.targets[strings.Clone(name)] = true // a substring would retain the whole query
		}
	}
}

// completed records the status that came with the last packet of a successful request.
func (s *session) completed(r request, now txStatus) {
	s.status = now
	if !s.tx.explicit && (now.isAutocommit() || r.effect == effectCommit || r.effect == effectRollback) {
		s.tx = transaction{}
	}
}

// failed records an error after which the connection may still be usable. An error packet has
// no status flags, so the status is kept only if the error cannot have changed it.
func (s *session) failed(r request, err error) {
	if r.effect == effectUnknown || mayHaveActedByDefault(err) {
		s.executed(r)
	}
	switch {
	case r.effect != effectRead && r.effect != effectWrite:
		s.status = txStatus{}
	case r.before.isAutocommit():
		s.completed(r, r.before)
	case !rollsBackStatementOnly(err):
		s.status = txStatus{} // a deadlock, for example, ends the transaction
	}
}

// rollsBackStatementOnly reports whether err is a data, constraint or syntax error.
func rollsBackStatementOnly(err error) bool {
	var server *mysql.MySQLError
	if !errors.As(err, &server) {
		return false
	}
	class := string(server.SQLState[:2])
	return class == "22" || class == "23" || class == "42"
}

// mayPersist reports whether any effect of r can remain after its connection is closed. rejected
// means that the server responded with a read-only error.
func (r request) mayPersist(rejected bool) bool {
	switch r.effect {
	case effectUnknown:
		return true
	case effectRead, effectWrite:
		return !rejected && !r.before.defersCommit()
	case effectCommit:
		return !rejected && (r.before.inTransaction || !r.before.known)
	}
	return false
}
