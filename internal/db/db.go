// Package db defines the interface through which Baton observes and probes a database server and
// runs failover and switchover steps on it.
//
// Package reconcile, not this package, decides which step to run. Packages mariadb and mysql
// implement the interface, and package sqlbase contains their shared code. Package dbtest contains
// the conformance suite that every driver must pass.
//
// A driver never discards transactions that the server has received but not applied. An operation
// that would do so returns an *UnappliedTransactionsError instead.
package db

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/drain"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Schema is the name of the database in which Baton stores the epoch markers (one row per new
// primary), the rows of the write probe, and the list of scheduled events enabled on the primary.
// It is replicated like any other database.
const Schema = "baton"

// Server is the local database server, accessed through its Unix socket. Its methods are safe for
// concurrent use. Each kind of work, such as observing or probing, has its own persistent
// connection, which is reopened after a failure.
//
// Every context must have a deadline. Otherwise a frozen server blocks the caller forever.
type Server interface {
	Observer
	Prober
	TransactionInspector
	CopyInspector
	ConnectivityChecker
	TemporarySettings

	// Session opens the single connection on which failover and switchover steps run. It first
	// kills any session that this or an earlier agent left open, and waits until that session's
	// last statement has ended. No statement of an earlier session can therefore run after Session
	// returns. If the statement does not end in time, the error wraps ErrSessionBusy. A statement
	// that the server cannot interrupt safely finishes before its session is killed. If such a
	// statement hangs, the new session can still do what does not depend on replication.
	Session(ctx context.Context) (Session, error)

	// StopWaitingForAcks turns source semi-sync off, which confirms all waiting commits to their
	// clients. It works whatever locks they hold, if Observe has succeeded before they began to wait.
	// It needs Config.PrepareAckRelease, and the caller must first close its Session.
	StopWaitingForAcks(ctx context.Context) error
	// CheckCanStopWaitingForAcks returns an error if StopWaitingForAcks would fail. It changes nothing.
	CheckCanStopWaitingForAcks(ctx context.Context) error

	// WriteEpochMarker commits a row that marks the start of an epoch (the term of one primary), so
	// that every later election can see that the epoch started. It returns when the commit has the
	// semi-sync acknowledgements that the server's settings require. Each call commits a new
	// transaction. It does not use the Session connection, because the commit can wait for a long
	// time.
	WriteEpochMarker(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName) error
	// EnsureSchema creates Baton's schema on a writable primary, as a replicated change. Like
	// WriteEpochMarker, it may wait for a semi-sync acknowledgement, and it does not block the
	// Session connection while it waits.
	EnsureSchema(ctx context.Context) error

	// SaveScheduledEventStates stores in Baton's schema which scheduled events are enabled on this primary.
	// This is necessary because a replica shows all events as disabled. It writes only if the list
	// has changed, and reports whether it wrote.
	SaveScheduledEventStates(ctx context.Context) (changed bool, err error)

	// ListUnknownEvents lists the scheduled events that EnableScheduledEvents leaves to the operator.
	ListUnknownEvents(ctx context.Context) ([]string, error)

	// ApplierWork returns the applier's progress in the transactions that it has not committed yet.
	ApplierWork(ctx context.Context) (UncommittedApplierWork, error)

	// Activity returns the work in the server that can delay commits or a change to read-only.
	Activity(ctx context.Context) (ServerActivity, error)

	// ListBlockingSessions lists the client sessions whose locks have blocked replication or Baton's own
	// sessions for the given time, and none that only waits. If the server does not report the holders,
	// includePossible adds every other session that could hold the lock.
	ListBlockingSessions(ctx context.Context, waited time.Duration, includePossible bool) (BlockingSessions, error)
	// FindLockHolders finds the client sessions that block writes. If globalLockAge is positive, it
	// looks for a global lock of at most that age, and otherwise for table locks that clients wait for.
	FindLockHolders(ctx context.Context, globalLockAge time.Duration) (LockHolders, error)
	// KillSession kills a client session. It returns nil if the session has already ended.
	KillSession(ctx context.Context, thread uint64) error

	// Close closes all connections. A running statement continues in the server.
	Close() error
}

// Observer reads the state of a server without modifying it.
type Observer interface {
	// Identify returns the properties that do not change while the server process runs, and the
	// options that the server would use after a restart.
	Identify(ctx context.Context) (Identity, error)
	// Observe returns the server's current state. A commit that waits for a semi-sync
	// acknowledgement does not block it.
	Observe(ctx context.Context) (Observation, error)
	// LoadCounters returns the server's connection and lock wait counters. It does not wait for
	// locks.
	LoadCounters(ctx context.Context) (LoadCounters, error)
	// ConnectionSettings returns the server's connection timeouts and related settings.
	ConnectionSettings(ctx context.Context) (convergence.ServerLimits, error)
	// AdditionalPorts returns the TCP ports besides its main port on which the server accepts clients:
	// MariaDB's extra_port, and MySQL's admin_port and X Protocol port.
	AdditionalPorts(ctx context.Context) ([]uint16, error)
	// CountClientsByUserAndHost counts the connected clients by user and host. It excludes Baton's
	// sessions, replication sessions and system sessions.
	CountClientsByUserAndHost(ctx context.Context) ([]convergence.Login, error)
	// SessionStates lists all sessions with their current statement and transaction state.
	SessionStates(ctx context.Context) ([]drain.Session, error)
	// IsEmpty reports whether the server has no user data. It ignores the schemas and accounts of a
	// fresh installation, those of Baton, and the given accounts.
	IsEmpty(ctx context.Context, ignoredAccounts ...string) (bool, error)
	// ListReplicas lists the replicas that are connected to this server.
	ListReplicas(ctx context.Context) (ConnectedReplicas, error)
	// CheckAccounts compares the privileges of Baton's accounts with the required ones. It reports
	// missing privileges, and privileges that would let a probe write on a read-only server.
	CheckAccounts(ctx context.Context) ([]PrivilegeProblem, error)
}

// Prober runs health probes on a server. A probe always returns a result: a timeout is a result,
// not an error.
type Prober interface {
	ReadProbe(ctx context.Context) ProbeResult
	// WriteProbe commits a row in Baton's schema without waiting for locks. Use it only on the
	// primary, because the row is replicated. It uses an account that cannot bypass read_only, so
	// it cannot write on a read-only server.
	WriteProbe(ctx context.Context) ProbeResult
	// CustomQueryProbe runs the operator's custom write statement with the same account as WriteProbe,
	// without waiting for locks. If an earlier call is still running, it waits for that call and
	// then runs the statement again.
	CustomQueryProbe(ctx context.Context, statement string) ProbeResult
}

// Session runs failover and switchover steps on one connection. If the connection fails, or a
// context ends during a call, every later call returns an error that wraps ErrSessionBroken. The
// server may still be running the last statement, so the caller must open a new session.
//
// Every step is idempotent: a caller can repeat it without knowing how far an earlier attempt got.
type Session interface {
	ReplicaOps
	PrimaryOps

	Close() error
}

// ReplicaOps contains the operations that control a server in the replica role.
type ReplicaOps interface {
	// StopReceiver stops the receiver thread, verifies that it has stopped, and only then reads the
	// server's GTID positions. The applier continues to apply the received transactions.
	StopReceiver(ctx context.Context) (ReplicaPosition, error)
	// WaitApplied waits until all transactions in want are applied. It starts the applier if it is
	// stopped. It returns an *ApplierError as soon as the applier fails, and an error that wraps
	// ErrNotReceived if a wanted transaction has not been received and cannot arrive. If progress
	// is not nil, it is called with the applied set each time that set grows.
	WaitApplied(ctx context.Context, want gtid.Set, progress func(applied gtid.Set)) error
	// ReplicateFrom makes the server replicate from source. It returns an *UnappliedTransactionsError if a
	// received transaction is not applied yet.
	ReplicateFrom(ctx context.Context, source Source) error
	// DetachFromSource removes the replication source. Like ReplicateFrom, it returns an *UnappliedTransactionsError if a
	// received transaction is not applied yet. It does nothing if the server has no source.
	DetachFromSource(ctx context.Context) error
	// StartApplier starts the applier of a replica whose receiver is started, and keeps the relay log.
	StartApplier(ctx context.Context) error
	// SetReplicaSemiSync sets whether this server acknowledges the transactions that it receives.
	// It restarts a running receiver so that the setting takes effect.
	SetReplicaSemiSync(ctx context.Context, on bool) error
	// ResendAck acknowledges all received transactions to the source again. Use it when a semi-sync
	// replica has all of its source's transactions, but commits on the source are still waiting.
	// This happens if the connection fails after the replica receives a transaction and before the
	// source gets the acknowledgement. Only a new acknowledgement releases those commits. ResendAck
	// does nothing if semi-sync is off on this replica.
	ResendAck(ctx context.Context) error
}

// PrimaryOps contains the operations that control a server that is, was or is becoming the primary.
type PrimaryOps interface {
	// SetReadOnly turns read-only mode on or off and verifies the result. Turning it on waits for
	// running commits and blocks all other writers in the meantime. If the wait exceeds lockWait,
	// SetReadOnly returns an error that wraps ErrLockWait, and the server stays writable.
	SetReadOnly(ctx context.Context, on bool, lockWait time.Duration) error
	// SetSourceSemiSync turns source-side semi-sync on or off. When it is on, every commit waits
	// for requiredAcks acknowledgements without a timeout. When it is turned off, the server
	// confirms every waiting commit to its client, although no replica acknowledged the commit. The
	// caller must therefore fence the clients first.
	SetSourceSemiSync(ctx context.Context, on bool, requiredAcks int) error
	// RotateLargeBinlog starts a new binary log file if the current file is large. A large file
	// delays replicas: a server without a GTID index reads the file from its start for every
	// replica that connects.
	RotateLargeBinlog(ctx context.Context) error
	// SkipSequenceNumbers prevents this read-only server from reusing the GTID sequence numbers of
	// transactions that it has lost. This matters only for flavors that can lose a transaction that
	// a replica has received. It does not wait for an acknowledgement and can be repeated.
	//
	// The transaction that skips the numbers is also the epoch marker: it records that node is the
	// primary of epoch. A server that has this transaction has all data that the epoch started
	// with. Its data is therefore newer than any unacknowledged transactions from the end of an
	// earlier epoch.
	//
	// The server refuses the marker if the account lacks the privilege or the schema does not exist
	// yet. Then epochMarkerRefusal contains the reason, and the numbers are still skipped.
	SkipSequenceNumbers(ctx context.Context, epoch cluster.Epoch, node cluster.NodeName) (epochMarkerRefusal string, err error)

	// OpenTransactions lists the open client transactions that Baton waits for when it drains the
	// primary. The server refreshes its transaction list only if the list has not been read for
	// TransactionPollInterval.
	OpenTransactions(ctx context.Context) ([]Transaction, error)
	// RunningStatements lists the statements that clients and scheduled events are running. It excludes
	// Baton's own sessions and replication.
	RunningStatements(ctx context.Context) ([]Statement, error)
	// SessionStates is like Observer.SessionStates.
	SessionStates(ctx context.Context) ([]drain.Session, error)
	// TableLockUse returns the number of LOCK TABLES statements since the server started and, unless
	// that is 0, whether any table is locked or used by a statement.
	TableLockUse(ctx context.Context) (statements uint64, isAnyTableInUse bool, err error)
	// CountPendingLogins counts the clients that have connected but not authenticated yet.
	CountPendingLogins(ctx context.Context) (int, error)
	// KillQuery interrupts the current statement of a session and leaves the session open. It
	// returns nil if the statement has already ended.
	KillQuery(ctx context.Context, thread uint64) error
	// ListAckWaiters lists the sessions whose commit is waiting for a semi-sync acknowledgement.
	ListAckWaiters(ctx context.Context) ([]AckWaiter, error)
	// KillAckWaiters kills the sessions whose commit is waiting for a semi-sync acknowledgement, so
	// that their clients get no commit confirmation. The changes of these commits stay in this
	// server's data. If a commit is waiting, it also kills all other client sessions and makes the
	// server read-only, or returns ErrLockWait.
	KillAckWaiters(ctx context.Context) (killed int, err error)

	// KillRemoteSessions kills the sessions of clients on other hosts. Use it on a former primary,
	// where privileged clients can write although the server is read-only.
	KillRemoteSessions(ctx context.Context) (ended int, err error)

	// KillClientSessions kills all client sessions, including local ones. Use it when a lock
	// prevents the server from becoming read-only. All sessions must be killed because the server
	// does not report which session holds the lock.
	KillClientSessions(ctx context.Context) (ended int, err error)

	// EnableScheduledEvents enables the scheduled events that were enabled on the previous primary.
	// It runs on the new, writable primary, as a replicated change. Events without a recorded state
	// are left unchanged and returned in unknown.
	EnableScheduledEvents(ctx context.Context) (enabled, unknown []string, err error)
	// DisableScheduledEvents disables all scheduled events on a former primary, without writing to
	// its binary log.
	DisableScheduledEvents(ctx context.Context) (disabled []string, err error)
	// DisableCopiedEvents is DisableScheduledEvents for a server that has just started with a copy of
	// another server's data. It returns ErrCopyChanged if an event may already have written.
	DisableCopiedEvents(ctx context.Context) error
}

// SwitchoverDemoter is a Session with a faster way to turn semi-sync off on the old primary of a switchover.
type SwitchoverDemoter interface {
	// Demote kills the sessions of clients on other hosts, and turns source semi-sync off. It keeps the idle
	// sessions in isGated, whose connections the caller blocks and will reset. It may call resetReplica,
	// which should reset the TCP connection of a semi-sync replica. It does nothing and returns false
	// unless the server is read-only and no commit is waiting.
	Demote(ctx context.Context, isGated map[uint64]bool, resetReplica func()) (isDone bool, err error)
}

// LockOwnerLister is a Session that can tell which other sessions hold no lock.
type LockOwnerLister interface {
	// ListLockOwners returns the sessions with a metadata lock, which includes GET_LOCK and backup locks.
	// It returns an error if the server does not show them.
	ListLockOwners(ctx context.Context) (map[uint64]bool, error)
}

// ChannelPreparer is a Session that can do a part of ReplicateFrom while its server is still the primary.
type ChannelPreparer interface {
	// PrepareChannel creates a stopped channel, unless the server has one. Observations show it only as
	// cluster.ReplicaFact.IsPrepared. ReplicateFrom starts it, and DetachFromSource removes it.
	PrepareChannel(ctx context.Context, source Source) error
}

// ReceiverOnlyStopper is a Session whose StopReceiver also starts a stopped applier, to protect the
// relay log.
type ReceiverOnlyStopper interface {
	// StopReceiverOnly is like StopReceiver, but never starts the applier.
	StopReceiverOnly(ctx context.Context) (ReplicaPosition, error)
}
