package mysql

import (
	"context"
	"math"
	"math/rand/v2"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// avoidSkippingOwnTransactions gives the server a temporary server_id if replication could
// otherwise skip a transaction in the relay log or in incoming. It must run before a replication
// thread starts.
//
// Both replication threads silently skip events that have the server's own server_id. After a power
// loss or a restore, however, the server may lack those events. MySQL 5.7 cannot turn the skipping
// off, because it refuses replicate_same_server_id together with log_slave_updates. A GTID does not
// show the server_id, and a restored server has a new server_uuid. Every transaction that no other
// node wrote is therefore treated as possibly this server's own.
//
// The temporary ID is random, because no existing transaction may have it. It lasts until the
// server becomes writable or restarts, and the server cannot lose a transaction before then.
func (s *session) avoidSkippingOwnTransactions(ctx context.Context, incoming gtid.Set) error {
	if !flavor.IsMySQL57(s.Conn.Version) {
		return nil
	}
	held, _, err := s.readPosition(ctx)
	if err != nil {
		return err
	}
	possiblyOwn := incoming.Union(held.Received).Subtract(held.Executed)
	if s.server.OtherServerUUIDs != nil {
		for _, uuid := range s.server.OtherServerUUIDs() {
			possiblyOwn = possiblyOwn.Subtract(possiblyOwn.FilterByServerUUID(uuid))
		}
	}
	if possiblyOwn.IsZero() {
		return nil
	}
	current, isTemporary, err := s.readServerID(ctx)
	if err != nil || isTemporary {
		return err
	}
	id := 1<<31 + rand.Uint32N(math.MaxInt32) // use a large ID, because operators choose small ones
	s.server.serverIDChange.Store(&serverIDChange{original: current, temporary: id})
	if err := s.Conn.Exec(ctx, "SET GLOBAL server_id = ?", id); err != nil {
		return err
	}
	if s.server.OnServerIDChange != nil {
		s.server.OnServerIDChange(id, possiblyOwn)
	}
	return nil
}

// serverIDChange records a temporary server_id that avoidSkippingOwnTransactions has set, and the
// original ID.
type serverIDChange struct{ original, temporary uint32 }

// readServerID returns the server_id, and whether it is the temporary ID that
// avoidSkippingOwnTransactions has set.
func (s *session) readServerID(ctx context.Context) (id uint32, isTemporary bool, err error) {
	value, err := s.readVariable(ctx, "server_id")
	id, change := uint32(sqlbase.ParseNumber(value)), s.server.serverIDChange.Load()
	return id, change != nil && change.temporary == id, err
}

// restoreServerID restores the server_id that avoidSkippingOwnTransactions replaced, so that a
// primary writes with its configured ID. After an agent restart, the original ID is unknown and the
// temporary ID stays, which is equally safe.
func (s *session) restoreServerID(ctx context.Context) error {
	change := s.server.serverIDChange.Load()
	if change == nil {
		return nil
	}
	_, isTemporary, err := s.readServerID(ctx)
	if err == nil && isTemporary {
		err = s.Conn.Exec(ctx, "SET GLOBAL server_id = ?", change.original)
	}
	if err == nil {
		s.server.serverIDChange.Store(nil)
	}
	return err
}
