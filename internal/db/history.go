package db

import (
	"context"

	"github.com/baton-db/baton/internal/core/gtid"
)

// GTIDHistory is a server's GTID state as reported by its system variables.
type GTIDHistory struct {
	Logged          gtid.Set // gtid_executed on MySQL, gtid_binlog_state on MariaDB
	Base            gtid.Set // gtid_purged on MySQL, gtid_slave_pos on MariaDB
	HasChannel      bool     // at least one replication channel is configured
	DataDir         string
	BinlogIndexPath string // path of the binary log index; may be relative to DataDir
}

// ServerIDSetter is a Session that can change the server_id.
type ServerIDSetter interface {
	// SetServerID changes the server_id until the server restarts.
	SetServerID(ctx context.Context, id uint32) error
}

// ReplicaPositionSetter is implemented by the Session of a server that stores its replica position
// separately from its binary log position.
type ReplicaPositionSetter interface {
	// SetReplicaPositionFromBinlog sets the replica position to the end of the binary log. It refuses while a
	// replication channel is configured.
	SetReplicaPositionFromBinlog(ctx context.Context) error
}
