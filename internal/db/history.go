package db

import (
	"context"

	"github.com/baton-db/baton/internal/core/gtid"
)

// History is a server's GTID state as its variables report it.
type History struct {
	Logged     gtid.Set // gtid_executed, or gtid_binlog_state
	Base       gtid.Set // gtid_purged, or gtid_slave_pos
	HasChannel bool     // any replication channel is configured
	DataDir    string
	Index      string // path of the binary log index; may be relative to DataDir
}

// ServerIDSetter is a Session that can change the server_id.
type ServerIDSetter interface {
	// SetServerID changes the server_id until the server restarts.
	SetServerID(ctx context.Context, id uint32) error
}

// PositionAligner is a Session of a server that keeps a replica position apart from its binary log.
type PositionAligner interface {
	// AlignPosition sets the replica position to the end of the binary log. It refuses while a
	// replication channel is configured.
	AlignPosition(ctx context.Context) error
}
