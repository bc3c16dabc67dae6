package mariadb

import (
	"context"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// unsyncedRotateSize is the size at which the binary log is rotated if commits do not sync the redo
// log. At this size, rotation is worth the risk that a crash requires a reclone: each MB of the
// file delays a connecting replica by one millisecond.
const unsyncedRotateSize = 32 << 20

// RotateLargeBinlog implements db.PrimaryOps.
//
// Rotation is risky if commits do not sync the redo log. If the server is then killed within about
// a second of a rotation, the new file's transactions disappear from the binary log, although their
// rows remain (tested on 10.11 with init_rpl_role = SLAVE). The server then cannot replicate and
// needs a reclone. A server that does not sync the redo log therefore rotates only at the larger
// size unsyncedRotateSize.
func (s *session) RotateLargeBinlog(ctx context.Context) error {
	return s.RotateBinlogIfLargerThan(ctx, func() (int, error) {
		synced, err := s.Conn.QueryValue(ctx, "SELECT @@global.innodb_flush_log_at_trx_commit IN (1, 3)")
		if synced == "1" {
			return sqlbase.BinlogRotateSize, err
		}
		return unsyncedRotateSize, err
	})
}
