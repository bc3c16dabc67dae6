package db

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/continuity"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/platform/dbtls"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Account is a database user and its password. An empty password means Unix socket peer
// authentication, if the server supports it.
type Account struct {
	User     string
	Password string
}

// Identity contains the properties that do not change while a server process runs.
type Identity struct {
	Flavor      string // "mariadb" or "mysql"
	Version     string
	ID          uint32 // the server's server_id
	Incarnation string // changes on every restart of the server
	StartedAt   int64  // start of the server process, in Unix milliseconds; 0 if unknown
	PID         int    // ID of the server process; 0 if unknown

	BinLog        bool
	LogUpdates    bool   // the server logs replicated transactions, so it can be a source
	BinlogFormat  string // binlog_format: ROW, MIXED or STATEMENT
	StrictGTID    bool   // MariaDB: gtid_strict_mode
	SemiSync      bool   // both the source and the replica side of semi-sync are installed
	EventsEnabled bool   // the event scheduler is running
	Durability
	// NoGTID is true for MySQL if gtid_mode or enforce_gtid_consistency is not ON.
	NoGTID bool
	// NoPerformanceSchema is true for MySQL with performance_schema disabled. Baton then cannot see
	// that a replication heartbeat has arrived.
	NoPerformanceSchema bool
	// SkippedErrors is the value of slave_skip_errors.
	SkippedErrors string
	// RelayLogRecovery is true for a server with relay_log_recovery enabled. Such a server discards
	// received but unapplied transactions at every start.
	RelayLogRecovery bool

	DataDir   string
	Port      int
	ExtraPort int // port that still accepts connections when max_connections is reached; 0 if none

	// RestartOptions contains the options that the server would use after a restart.
	RestartOptions RestartOptions
}

// RestartOptions describes how a server would start, according to its option files and command
// line.
type RestartOptions struct {
	Known  bool   // false if the restart options could not be determined; see Detail
	Detail string // the command that was run, or the error message
	// IsIsolated means that the server has its own binary or option files, as in a container.
	IsIsolated bool

	ReadOnly         bool // the server would start in read-only mode
	SkipReplicaStart bool // the server would not start replication automatically
	// InitRole is the role for semi-sync crash recovery. With "SLAVE", a crashed primary discards
	// the transactions that no replica acknowledged.
	InitRole string
	// ReplicateSameServerID is MySQL's replicate_same_server_id. Without it, a server that has lost
	// its own transactions cannot get them back through replication.
	ReplicateSameServerID bool
	// PersistedReadOnly and PersistedReplicaStart name the variable if SET PERSIST overrides its option.
	PersistedReadOnly, PersistedReplicaStart string
}

// Observation is the state of a server at one point in time.
type Observation struct {
	// IsMarkerUnknown means that no epoch marker has been read from this server process yet. Server.Marker is then 0.
	IsMarkerUnknown bool

	Server cluster.ServerFact
	// ReceiveToken changes whenever anything arrives from the source, including a heartbeat. If two
	// observations have different tokens, the server received something between them. The caller
	// decides how long the token may stay unchanged.
	ReceiveToken string
	// IncompleteReason explains why the driver could not determine all received transactions. It is
	// empty if the driver could. If it is set, Server.Replica.Received contains only the
	// transactions that are known.
	IncompleteReason string
	History          GTIDHistory
	Channel          continuity.ChannelPositioning
}

// ReplicaPosition contains the transactions that a server has after its receiver has stopped.
type ReplicaPosition struct {
	Executed gtid.Set // applied transactions
	Received gtid.Set // transactions that are applied, or received and waiting to be applied
	Marker   cluster.Epoch
}

// Source describes a replication source and the options for connecting to it.
type Source struct {
	Node    cluster.NodeName // name of the source node, used only in messages
	Host    string
	Port    int
	Account Account
	// Backoff is optional, and applies only to CheckSourceLogin.
	Backoff *dbtls.LoginBackoff
	// Heartbeat is the interval at which an idle source sends heartbeats. 0 means 500 ms.
	Heartbeat time.Duration
	// NetTimeout is how long the receiver waits for any data before it reconnects. It is rounded up
	// to whole seconds, with a minimum of 2 s. 0 means 4 s.
	NetTimeout time.Duration
	// KnownGTIDs contains the transactions that the source is known to have. A delayed or lagging
	// replica may discard these from its relay log without applying them, because it will receive
	// them again.
	KnownGTIDs gtid.Set
	// ExpectedGTIDs contains the transactions that the source has or will have. It excludes future
	// writes of the current primary. The driver ensures that the replica skips none of the expected
	// transactions.
	ExpectedGTIDs gtid.Set
	// Lagging means that the replica must start receiving from the source before it has applied its
	// relay log. The replica keeps the relay log if the server allows that. Otherwise it discards
	// the relay log, provided that KnownGTIDs contains all unapplied transactions. If KnownGTIDs is
	// empty, the replica applies the relay log first.
	Lagging bool
	// ReceiverOnly leaves the applier stopped. It is only for a MySQL server without a source.
	ReceiverOnly bool
	// SemiSync sets whether this server acknowledges the transactions that it receives.
	SemiSync bool
	TLS      cluster.ChannelTLS
	// CertName is the host name in the source's certificate. It is set if the certificate does not
	// contain Host.
	CertName string
}

// ServerName returns the host name that the replication channel connects to and expects in the
// source's certificate.
func (s Source) ServerName() string {
	if s.CertName != "" {
		return s.CertName
	}
	return s.Host
}

// TransactionPollInterval is the minimum interval between two queries for open transactions. InnoDB
// refreshes the list only if it has not been read for 100 ms, so faster polling returns the first
// result forever.
const TransactionPollInterval = 110 * time.Millisecond

// Transaction is an open transaction on a server.
type Transaction struct {
	ID        string // transaction ID, unique while the transaction is open
	Thread    uint64
	User      string
	Host      string
	Age       time.Duration // time since the transaction began, in whole seconds
	HasWrites bool          // the transaction has changed or locked rows
	Idle      bool          // the client is not running a statement
	Query     string        // the running statement, if any
}

// Statement is a statement that a client is running.
type Statement struct {
	Thread uint64
	User   string
	Host   string
	Local  bool          // the client is connected through the Unix socket, or is a scheduled event
	Age    time.Duration // run time of the statement, in whole seconds
	Query  string
}

// BlockingSessions lists the client sessions that block replication or Baton's own sessions on a server.
type BlockingSessions struct {
	WaitingFor string // the lock that is being waited for; empty if nothing is blocked
	Clients    []ClientSession
}

// ClientSession is a session that does not belong to Baton, replication or the server itself.
type ClientSession struct {
	Thread uint64
	User   string
	Host   string
	Age    time.Duration // time spent idle or in the current statement, in whole seconds
	Query  string        // the running statement, if any
}

func (c ClientSession) String() string {
	activity := "idle"
	if c.Query != "" {
		activity = fmt.Sprintf("running %q", redact.StatementWithoutLiterals(c.Query))
	}
	return fmt.Sprintf("%s from %s (connection %d, %s for %s)", c.User, c.Host, c.Thread, activity, c.Age)
}

// AckWaiter is a session whose commit is waiting for a semi-sync acknowledgement.
type AckWaiter struct {
	Thread uint64
	User   string
	Host   string
	Query  string
}

// ConnectedReplicas lists the replicas that are connected to a server.
type ConnectedReplicas struct {
	// Streams lists the connections on which the server sends its binary log.
	Streams []BinlogStream
	// RegisteredReplicas lists the replicas that have registered their server ID. The server does
	// not report which stream belongs to which of them.
	RegisteredReplicas []RegisteredReplica
}

// BinlogStream is a connection on which the server sends its binary log.
type BinlogStream struct {
	Thread uint64
	User   string
	Peer   string // the replica's address and port
	State  string // the thread state from the process list
}

// RegisteredReplica is a replica that has registered its server ID with the source.
type RegisteredReplica struct {
	ID   uint32
	Host string
	Port int
}

// PrivilegeProblem describes a missing or excess privilege of one of Baton's accounts.
type PrivilegeProblem struct {
	Account   string // account name in the format 'user'@'host'
	Privilege string
	// Excess is true if the account has a privilege that it must not have, and false if it lacks a
	// required one.
	Excess bool
	FixSQL string // the SQL statement that fixes the problem
}
