package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/dbtls"
	"github.com/baton-db/baton/internal/platform/redact"
)

// MySQL and MariaDB error numbers that have their own class, in addition to those in package
// flavor.
const (
	erTooManyConnections = 1040
	erServerShutdown     = 1053
)

// classify returns the class of a probe error and a description. The description names the cause
// and contains nothing that varies between attempts.
func classify(err error) (Class, string) {
	var fromServer *mysql.MySQLError
	switch {
	case err == nil:
		return Answered, ""
	case dbtls.IsError(err): // the server has sent its greeting
		return Denied, err.Error()
	case errors.As(err, &fromServer):
		return classifyServerError(fromServer)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled),
		errors.Is(err, os.ErrDeadlineExceeded):
		return NoAnswer, "timed out waiting for a response"
	}

	var number syscall.Errno
	if errors.As(err, &number) {
		switch number {
		case syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, syscall.ECONNABORTED:
			return Refused, number.Error()
		case syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.ENETDOWN:
			return Unreachable, number.Error()
		case syscall.ETIMEDOUT:
			return NoAnswer, number.Error()
		}
		return Unavailable, number.Error()
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, mysql.ErrInvalidConn) {
		return Refused, "the server closed the connection"
	}
	return Unavailable, err.Error()
}

func classifyServerError(e *mysql.MySQLError) (Class, string) {
	if e.Number == flavor.CodeHostBlocked {
		return Blocked, "the server blocks this host (max_connect_errors)"
	}
	if remedy, refused := flavor.RemedyForRefusal(e.Number); refused {
		return Denied, fmt.Sprintf("%v (%s)", e, remedy)
	}
	switch e.Number {
	case erTooManyConnections:
		return TooManyConnections, "too many connections"
	case erServerShutdown:
		return Refused, "the server is shutting down"
	}
	return ServerError, fmt.Sprintf("error %d: %s", e.Number, redact.ServerMessage(int(e.Number), e.Message))
}
