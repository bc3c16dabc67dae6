// Package sqlbase implements the code that the MySQL and MariaDB drivers share: persistent
// connections, error classification, sessions, probes, Baton's schema and scheduled events.
//
// Flavor-specific SQL comes from a Dialect. A connection in an unknown state is never reused.
package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// Dialect contains the flavor-specific SQL statements and variable names for features that all
// flavors have.
type Dialect struct {
	Flavor string // "mariadb" or "mysql"
	// SessionVariables are set on every connection, in addition to the variables that all dialects
	// share.
	SessionVariables map[string]string
	// ProbeVariables are set on the write probe's connection. They limit how long the probe waits
	// for a lock.
	ProbeVariables map[string]string
	// LockWaitStates lists the thread states of lock waits that can last longer than the probe's
	// deadline.
	LockWaitStates []string
	// UninterruptibleStatements matches the statements during which KILL can damage the server. It
	// is nil if the flavor has none.
	UninterruptibleStatements *regexp.Regexp
	// RowLocksSQL lists the sessions that are waiting for a row lock, each with the session that
	// holds the lock.
	RowLocksSQL string
	// GlobalLockHoldersSQL and TableLockHoldersSQL list the IDs of the sessions whose metadata locks
	// block others. They are empty if the server does not report that by default. The second also
	// returns the table, in the column name.
	GlobalLockHoldersSQL, TableLockHoldersSQL string
	// ApplierThreadsSQL lists the operating system IDs of the applier threads, in the column tid.
	ApplierThreadsSQL string
	// SessionThreadsSQL lists the sessions that are not idle, with the columns id, tid, command,
	// seconds, state and (truncated) info.
	SessionThreadsSQL string
	// DisableOnReplicaClause is the ALTER EVENT clause that stops an event from running on a
	// replica and changes nothing else in the event.
	DisableOnReplicaClause string
	// Identify reads the server's properties that do not change while its process runs.
	Identify func(context.Context, *Connection) (db.Identity, error)
	// ReadOnlyOption is the option that makes the server start read-only.
	ReadOnlyOption string
	// ReadPersistedOptions reads the options that override the option files at the next start. It
	// is nil if the flavor has no such options.
	ReadPersistedOptions func(context.Context, *Connection) ([]string, error)
	// EpochMarkerNoWaitSQL is like SelectEpochMarkerSQL, but soon fails if the table is locked.
	EpochMarkerNoWaitSQL string
	// ListReplicasSQL lists the replicas that have registered with the server.
	ListReplicasSQL string
	// GroupCommitWait and GroupCommitCount are the names of the server variables for
	// the group commit delay, and for the number of waiting commits that ends it.
	GroupCommitWait, GroupCommitCount string
}

// Server is the handle for one database server. It implements the part of a driver that MySQL and
// MariaDB share.
type Server struct {
	db.Config
	// StatusConn reads the server's state. It runs no statement that a waiting commit can block,
	// because the same commit may block a new login (see ack_release.go).
	StatusConn    *SharedConn
	ObserveConn   *SharedConn // connection for reading the server's settings and objects
	ReadProbeConn *SharedConn // connection for reading the server's load and sessions

	pingConn      *SharedConn // runs only ReadProbe, so that no other query of Baton delays it
	accountsConn  *SharedConn // runs ReadAccounts, and writes the epoch marker if the server accepts no new connection
	tlsFailures   sync.Map    // the sources and options with which the last TLS handshake failed
	ackStatements ackStatements
	prepared      atomic.Pointer[preparedChannel]
	lastMarker    *markerReading      // used only while holding StatusConn
	eventRecord   *semaphore.Weighted // held from reading the scheduled events until their record is committed

	dialect       Dialect
	temporary     temporarySettings
	builtinProbe  writeProbe // Baton's own write probe
	businessProbe writeProbe // the operator's custom write probe

	mu           sync.Mutex  // guards the fields below
	identityConn *Connection // the connection on which the cached identity was read
	identity     db.Identity
}

// Open returns a handle for a server. It does not connect yet.
func Open(c db.Config, d Dialect) (*Server, error) {
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("open a connection to the server at %q: %w", c.Socket, err)
	}
	s := &Server{Config: c, dialect: d, eventRecord: semaphore.NewWeighted(1)}
	s.loadTemporarySettings()
	s.StatusConn = newSharedConn(s.newDialer(c.Agent, true, nil))
	s.pingConn = newSharedConn(s.newDialer(c.Agent, false, nil))
	s.accountsConn = newSharedConn(s.newDialer(c.Agent, false, nil))
	s.ObserveConn = newSharedConn(s.newDialer(c.Agent, true, nil))
	s.ReadProbeConn = newSharedConn(s.newDialer(c.Agent, false, nil))
	s.builtinProbe.conn = newSharedConn(s.newDialer(c.Writer, false, d.ProbeVariables))
	s.builtinProbe.fallbackConn, s.builtinProbe.fallbackWrite = newSharedConn(s.newDialer(c.Agent, false, d.ProbeVariables)), commitProbeRowIfWritable
	s.businessProbe.conn = newSharedConn(s.newDialer(c.Writer, false, d.ProbeVariables))
	return s, nil
}

// Close closes all connections.
func (s *Server) Close() error {
	s.builtinProbe.closeConns()
	s.businessProbe.closeConns()
	return errors.Join(s.StatusConn.closeConn(), s.pingConn.closeConn(), s.accountsConn.closeConn(), s.ObserveConn.closeConn(), s.ReadProbeConn.closeConn())
}

// WriteEpochMarker implements db.Server.
func (s *Server) WriteEpochMarker(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName) error {
	err := s.dialAndWriteEpochMarker(ctx, s.DialWithWriteProbeAccount, func(l *Connection) error {
		return wrapAccountRefusedError(l.user, l.Exec(ctx, InsertEpochMarkerSQL, uint64(epoch), string(node)))
	})
	writeAsAgent := func(l *Connection) error {
		return execIfWritable(ctx, l, insertEpochMarkerIfWritableSQL, uint64(epoch), string(node))
	}
	if err != nil && ProbeOutcomeOf(err) == db.VerdictTooManyConnections {
		err = s.accountsConn.Use(ctx, writeAsAgent) // it is always open, and no step waits for it
	}
	if ProbeOutcomeOf(err) == db.VerdictDenied {
		// Fall back to the agent's account, so that the new primary does not have to wait for the
		// operator to fix the writer account.
		fallbackErr := s.dialAndWriteEpochMarker(ctx, s.DialWithAgentAccount, writeAsAgent)
		if ProbeOutcomeOf(fallbackErr) != db.VerdictDenied {
			err = fallbackErr
		}
	}
	if err != nil {
		return fmt.Errorf("write the marker of epoch %d: %w", epoch, ClassifyError(err))
	}
	return nil
}

func (s *Server) dialAndWriteEpochMarker(ctx context.Context, open dialFunc, write func(*Connection) error) error {
	l, err := open(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	return write(l)
}

// InsertEpochMarkerSQL writes the epoch marker: a row with the epoch number and the name of its
// primary. The statement increments a counter, so a repeated write is a new transaction that needs
// its own semi-sync acknowledgement. This matters because the first write may be in the data
// although no replica acknowledged it.
const InsertEpochMarkerSQL = "INSERT INTO baton.epochs (epoch, node) VALUES (?, ?)" + epochMarkerUpsertClause

const (
	insertEpochMarkerIfWritableSQL = "INSERT INTO baton.epochs (epoch, node) SELECT ?, ?" + ifWritableClause + epochMarkerUpsertClause

	epochMarkerUpsertClause = " ON DUPLICATE KEY UPDATE node = VALUES(node), writes = writes + 1"
)

// ReadEpochMarker returns the highest epoch number that is recorded in the server's data.
func ReadEpochMarker(ctx context.Context, l *Connection) (cluster.Epoch, error) {
	v, err := l.QueryValue(ctx, SelectEpochMarkerSQL)
	if err != nil && ProbeOutcomeOf(err) != db.VerdictNoSchema {
		return 0, fmt.Errorf("read the newest epoch marker: %w", err)
	}
	return cluster.Epoch(ParseNumber(v)), nil
}

// SelectEpochMarkerSQL reads the highest epoch number that is recorded in the server's data, in the
// column MAX(epoch).
const SelectEpochMarkerSQL = "SELECT MAX(epoch) FROM baton.epochs"

// Quote formats text as an SQL string literal. It uses backslash escapes, which are enabled on
// every Baton connection (see sessionVariables).
func Quote(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\x00", `\0`).Replace(text) + "'"
}

// QuoteIdentifier formats text as a quoted SQL identifier.
func QuoteIdentifier(text string) string { return "`" + strings.ReplaceAll(text, "`", "``") + "`" }
