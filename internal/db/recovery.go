package db

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/core/gtid"
)

// TransactionInspector reads what a report of errant transactions needs: the list of binary logs,
// table definitions and rows. It does not modify the server.
type TransactionInspector interface {
	// BinaryLogs returns the paths of the server's binary logs, oldest first.
	BinaryLogs(ctx context.Context) ([]string, error)
	// ListBinlogStreams lists the connections that read the binary log. It does not delay Observe.
	ListBinlogStreams(ctx context.Context) ([]BinlogStream, error)
	// ErrorLog returns the path of the server's error log, or "" if the log is not a file.
	ErrorLog(ctx context.Context) (string, error)
	// DescribeTable returns the current definition of a table. If the table does not exist, the
	// result has no columns.
	DescribeTable(ctx context.Context, database, table string) (Table, error)
	// WithSnapshot calls f with a query function that reads from one consistent snapshot.
	WithSnapshot(ctx context.Context, f func(QueryFunc) error) error
}

// Table is the definition of a table on the server.
type Table struct {
	Columns         []Column // the table's columns in definition order
	Engine          string
	SystemVersioned bool // the table keeps the history of its rows
	// CascadingKeys lists the foreign keys that cascade a change in this table to child rows. The
	// binary log does not contain the cascaded changes.
	CascadingKeys []CascadingForeignKey
}

// CascadingForeignKey is a foreign key with a CASCADE or SET NULL action, which makes the server
// change child rows.
type CascadingForeignKey struct {
	Table    string   // the child table, as database.name
	Columns  []string // the referenced columns of the parent table
	OnDelete string   // the ON DELETE action: CASCADE, SET NULL, or empty for none
	OnUpdate string   // the ON UPDATE action: CASCADE, SET NULL, or empty for none
}

// Column is one column of a table.
type Column struct {
	Name         string
	Type         string // information_schema's data_type: int, varchar, uuid …
	Charset      string // character set of a text column; otherwise empty
	Members      string // the whole type of an ENUM or SET, such as enum('a','b'); otherwise empty
	Unsigned     bool
	Generated    bool // the value is computed and cannot be assigned
	InPrimaryKey bool // the column is part of the primary key
}

// Rewinder undoes errant transactions, which exist on this server but not on the primary.
// The Session of each driver implements it.
type Rewinder interface {
	// UndoTransactions applies row events in one transaction that is not written to the binary log.
	// The events function supplies BINLOG statements: a format description, then the rows. The check
	// function can query rows inside the transaction. The transaction commits only if check returns
	// nil.
	UndoTransactions(ctx context.Context, events func(do func(statement string) error) error, check func(QueryFunc) error) error
	// QueryRows runs a query and returns its rows.
	QueryRows(ctx context.Context, query string) ([]map[string]string, error)
	// BinlogState returns gtid_binlog_state on MariaDB, and gtid_executed on MySQL.
	BinlogState(ctx context.Context) (string, error)
	// FlushEngineLogs returns when all committed transactions would survive a power loss.
	FlushEngineLogs(ctx context.Context) error
	// ResetBinlog deletes all binary logs and sets the binary log's GTID state to state. The
	// applied position becomes state plus the previously applied transactions, except those in
	// undone. The receiver must be stopped. Transactions that were already received stay in the
	// relay log.
	ResetBinlog(ctx context.Context, state string, undone gtid.Set) error
}

// OutOfOrderApplier is the Session of a server that enforces the order of GTIDs, as MariaDB does.
type OutOfOrderApplier interface {
	// ApplyOutOfOrder is like WaitApplied, but also applies transactions with lower sequence numbers
	// than those already in the binary log. The server normally rejects them.
	ApplyOutOfOrder(ctx context.Context, want gtid.Set, progress func(applied gtid.Set)) error
}

// EmptyTransactionWriter is a Server that can adopt GTIDs. Only the MySQL driver implements it.
type EmptyTransactionWriter interface {
	// WriteEmptyTransactions commits an empty transaction for each GTID that the server lacks. It
	// returns ErrReadOnly on a read-only server.
	WriteEmptyTransactions(ctx context.Context, gtids gtid.Set) error
}

// GTIDReserver is the Session of a server that assigns the lowest unused GTID, as MySQL does.
type GTIDReserver interface {
	// ReserveGTIDs durably logs an empty transaction for each GTID, while the server stays read-only.
	// Commits must not wait for semi-sync acknowledgements.
	ReserveGTIDs(ctx context.Context, gtids gtid.Set) error
}

// RewindPrivilegeChecker is a Server on which a rewind needs an optional privilege.
type RewindPrivilegeChecker interface {
	// CheckRewindPrivilege returns a problem if the agent's account lacks that privilege.
	CheckRewindPrivilege(ctx context.Context) ([]PrivilegeProblem, error)
}

// QueryFunc runs a query and returns its rows.
type QueryFunc func(query string) ([]map[string]string, error)

// Cloner copies the data of another server. Only the MySQL driver implements it.
type Cloner interface {
	// CloneFrom makes the server copy all data from source into dir. The server's own data does not
	// change. dir must not exist, and the server must have write access to its parent directory.
	// ctx needs no deadline, because the duration depends on the data size. rate is the limit in
	// bytes per second, or 0 for no limit.
	CloneFrom(ctx context.Context, source Source, dir string, rate int64) error
	// CheckClonePlugin returns an error if the server cannot take part in a clone. The error wraps
	// ErrNoClonePlugin if the plugin is not loaded.
	CheckClonePlugin(ctx context.Context) error
	// CheckClonedGTIDs returns an error unless a server that has just started with a clone has
	// exactly the clone's GTID set.
	CheckClonedGTIDs(ctx context.Context) error
}

// ErrNoClonePlugin means that the clone plugin is not loaded on the server.
var ErrNoClonePlugin = errors.New("the server has no clone plugin")
