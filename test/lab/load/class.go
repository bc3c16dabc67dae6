package load

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"os"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"
)

// An ErrorClass describes how an attempt ended, in terms that are familiar from application logs.
type ErrorClass string

// The error classes. OK means that the attempt succeeded.
const (
	OK          ErrorClass = ""
	Refused     ErrorClass = "refused"     // TCP reset in response to the SYN
	Reset       ErrorClass = "reset"       // TCP reset on an established connection
	Closed      ErrorClass = "closed"      // the server closed the connection, with or without notice
	Timeout     ErrorClass = "timeout"     // a deadline expired
	Unreachable ErrorClass = "unreachable" // no route to the host, or neighbor resolution failed
	ReadOnly    ErrorClass = "read-only"   // the server is read-only
	ServerError ErrorClass = "server"      // any other error that the server returned
	OtherError  ErrorClass = "other"       // none of the other classes applies
)

// errReadOnly is ER_OPTION_PREVENTS_STATEMENT of MariaDB and MySQL.
const errReadOnly = 1290

func classifyError(err error) ErrorClass {
	var server *mysql.MySQLError
	var network net.Error
	switch {
	case err == nil:
		return OK
	case errors.As(err, &server) && server.Number == errReadOnly:
		return ReadOnly
	case errors.As(err, &server):
		return ServerError
	case errors.Is(err, unix.ECONNREFUSED):
		return Refused
	case errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE):
		return Reset
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH):
		return Unreachable
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, unix.ETIMEDOUT),
		errors.As(err, &network) && network.Timeout():
		return Timeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, mysql.ErrInvalidConn),
		errors.Is(err, driver.ErrBadConn):
		return Closed
	}
	return OtherError
}
