package cluster

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/gtid"
)

// ServerState says what a host's database server is doing.
type ServerState string

// The states of a server.
const (
	ServerUnknown  ServerState = ""         // not looked at yet
	ServerStopped  ServerState = "stopped"  // there is no process
	ServerExiting  ServerState = "exiting"  // the process is dying: being shut down, memory being freed, core being dumped
	ServerStarting ServerState = "starting" // a process that does not take connections yet
	ServerUp       ServerState = "up"       // answers
	ServerHung     ServerState = "hung"     // accepts, or did, but answered nothing and made no progress for the hang limit
)

// ServerFact is what an agent sees of its own database server.
type ServerFact struct {
	State ServerState `json:"state,omitempty"`
	// ShutDown says that a server that is exiting or stopped was told to end, and did not
	// die. Agents of earlier versions do not say it.
	ShutDown bool   `json:"shut_down,omitempty"`
	Start    string `json:"start,omitempty"` // start identity: differs after every restart of the server
	Flavor   string `json:"flavor,omitempty"`
	Version  string `json:"version,omitempty"`
	ID       uint32 `json:"id,omitempty"` // server_id
	// Refuses says that the server answers, and turns the agent's own account away.
	// The rest is as it was read last then: nothing can be asked of the server.
	Refuses string `json:"refuses,omitempty"`
	// Busy says what a server is doing that makes progress but has not answered its agent for the
	// hang limit. It counts as up, and the rest is as it was read last.
	Busy string `json:"busy,omitempty"`
	// Unfit says what clients would lose if this server were primary, by its settings:
	// data that it leaves out, or the way to it.
	Unfit string `json:"unfit,omitempty"`
	// Filters are its replication and binary log filters, each as "name = value". Unfit names them, too.
	Filters []string `json:"filters,omitempty"`
	// ReadOnly is true only if it was read back from the running server.
	ReadOnly bool `json:"read_only,omitempty"`
	// CannotWrite says that the write probe failed for the hang limit, in a way
	// that is no wait for an acknowledgement; the text says how.
	CannotWrite string `json:"cannot_write,omitempty"`
	// CannotWriteWhy is the reason that follows from it: PrimaryDiskFull,
	// PrimaryDiskReadOnly, PrimaryDiskStuck, or PrimaryCannotWrite. Agents of
	// earlier versions do not say it.
	CannotWriteWhy Reason `json:"cannot_write_why,omitempty"`
	// CommitsBlocked says that commits in a hung server have waited for the hang limit without any
	// progress in the binary log; the text describes it.
	CommitsBlocked string `json:"commits_blocked,omitempty"`
	// ReadsLog says that a replica of this primary receives nothing while a dump thread advances in
	// the binary log, as it does when it searches for that replica's position.
	ReadsLog bool `json:"reads_log,omitempty"`
	// BinLog and LogUpdates say whether this server could be a source.
	BinLog     bool `json:"bin_log,omitempty"`
	LogUpdates bool `json:"log_updates,omitempty"`
	// Empty says that the server holds nobody's data yet, and that this host can give
	// it a copy of another server's.
	Empty bool `json:"empty,omitempty"`

	// Reading counts the times that this agent read the server's position.
	Reading  uint64   `json:"reading,omitempty"`
	Executed gtid.Set `json:"executed,omitzero"` // applied and in the binary log
	Marker   Epoch    `json:"marker,omitempty"`  // newest epoch marker in the data

	UUID string `json:"uuid,omitempty"` // server_uuid; empty on MariaDB
	// Purged is what the binary log no longer holds; zero if nothing was purged, or that is unknown.
	Purged gtid.Set `json:"purged,omitzero"`
	// History is a change of this server's GTID history outside replication.
	History HistoryChange `json:"history,omitzero"`
	// StrayPosition is the part of a MariaDB primary's gtid_slave_pos that no replica can receive.
	StrayPosition gtid.Set `json:"stray_position,omitzero"`

	Replica ReplicaFact  `json:"replica,omitzero"`
	SemiSrc SemiSyncFact `json:"semi_source,omitzero"`

	Connection ConnectionFact `json:"connection,omitzero"`

	// Channels are the replication channels from servers outside the cluster.
	Channels []Channel `json:"channels,omitempty"`
	// Connected are the replicas of this server. They are read only while some replica acknowledges.
	Connected []ConnectedReplica `json:"connected,omitempty"`
	// ConnectedKnown means that Connected was read: it needs a privilege that the agent may lack.
	ConnectedKnown bool `json:"connected_known,omitempty"`
}

// ReplicaFact is the receiving side of a server. The zero value follows nobody.
type ReplicaFact struct {
	Source   NodeName `json:"source,omitempty"`    // empty: none, or at no address of ours
	SourceID uint32   `json:"source_id,omitempty"` // the server_id that the source gave when this server connected
	Foreign  string   `json:"foreign,omitempty"`
	// Outside is host:port of the default channel's source if that is at no address of ours.
	Outside   string   `json:"-"`
	Receiver  bool     `json:"receiver,omitempty"`  // the receiver is connected and running
	Started   bool     `json:"started,omitempty"`   // the receiver was started: it is connected or tries to connect
	Applier   bool     `json:"applier,omitempty"`   // the applier is running
	Receiving bool     `json:"receiving,omitempty"` // something came in within the last few heartbeats
	SemiSync  bool     `json:"semi_sync,omitempty"` // acknowledges
	Delay     int      `json:"delay,omitempty"`     // seconds by which it is to apply late
	Received  gtid.Set `json:"received,omitzero"`   // applied or in the relay log
	Error     string   `json:"error,omitempty"`
	// Broken says that the applier stopped with Error: what was received stays unapplied until
	// a person has mended that.
	Broken bool `json:"broken,omitempty"`
	// Purged says that the source has removed binary logs that this server needs, so
	// that it can never follow it again.
	Purged bool `json:"purged,omitempty"`

	Backlog Backlog `json:"backlog,omitzero"`
	// AppliedTo is the end of the last applied transaction. The agent measures the apply rate by it.
	AppliedTo LogPosition `json:"-"`

	// Host, User and TLS are the channel's connection settings.
	Host string     `json:"host,omitempty"`
	User string     `json:"user,omitempty"`
	TLS  ChannelTLS `json:"tls,omitzero"`
	// Denied, TLSFailed and HostBlocked classify the error of a receiver that is not connected.
	Denied      bool `json:"denied,omitempty"`
	TLSFailed   bool `json:"tls_failed,omitempty"`
	HostBlocked bool `json:"host_blocked,omitempty"`
}

// Late reports that the server does not apply what it receives: not yet, or not before
// somebody has mended its replication.
func (r ReplicaFact) Late() bool { return r.Delay > 0 || r.Broken }

// SemiSyncFact is the acknowledged side of a server.
type SemiSyncFact struct {
	Enabled bool `json:"enabled,omitempty"`
	Active  bool `json:"active,omitempty"` // commits really wait
	// Weak is which setting lets a commit be answered without an acknowledgement
	// although it is enabled: somebody changed it.
	Weak    string `json:"weak,omitempty"`
	Clients int    `json:"clients,omitempty"`
	Waiting int    `json:"waiting,omitempty"` // sessions waiting for an acknowledgement
	// WaitCount is the number of acknowledgements that a commit waits for; 0 if the server has no
	// such setting (MariaDB always waits for one).
	WaitCount int `json:"wait_count,omitempty"`
	// Stuck says that some have been waiting for a while although nothing was
	// committed: an acknowledgement may have been lost on its way.
	Stuck bool `json:"stuck,omitempty"`
}

// Waits reports whether commits wait, and go on waiting.
func (s SemiSyncFact) Waits() bool { return s.Enabled && s.Weak == "" }

// Held returns everything that the server has: applied or received. What is to be
// applied late is not counted on.
func (s ServerFact) Held() gtid.Set {
	if s.Replica.Delay > 0 {
		return s.Executed
	}
	return s.Executed.Union(s.Replica.Received)
}

// UnfitAsPrimary says why clients would be worse off with this server than with another
// one; empty if they would not.
func (s ServerFact) UnfitAsPrimary() string {
	switch {
	case s.Unfit != "":
		return s.Unfit
	case s.Connection.Unfit != "":
		return s.Connection.Unfit
	case s.Replica.Broken:
		return "it cannot apply what it received: " + s.Replica.Error
	case s.Replica.Delay > 0:
		return fmt.Sprintf("it applies %d s late", s.Replica.Delay)
	}
	return ""
}

// OwnLost returns what this server once wrote itself and has not got any more,
// although primary has it: a crashed MariaDB primary drops the end of its log
// that it believes nobody received. A replica skips transactions that bear its
// own id, and would lack them for ever without a word; it takes them only if it
// acknowledges (MariaDB, MDEV-21117).
func (s ServerFact) OwnLost(primary gtid.Set) gtid.Set {
	if s.ID == 0 {
		return gtid.Set{}
	}
	return primary.Subtract(s.Held()).OfServer(s.ID)
}
