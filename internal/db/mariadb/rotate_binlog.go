package mariadb

import (
	"context"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// unsyncedRotateSize is the binary log size at which rotation is worthwhile even though a crash
// could then require a reclone. Each MB of the file delays a connecting replica by one millisecond.
const unsyncedRotateSize = 32 << 20

// RotateLargeBinlog implements db.PrimaryOps.
//
// If commits do not sync the redo log, a server that is killed within about a second of a rotation
// loses the new file's transactions from its binary log, although their rows remain (tested on
// 10.11 with init_rpl_role = SLAVE). It then cannot replicate and needs a reclone. Such a server
// therefore uses a higher size threshold.
func (s *session) RotateLargeBinlog(ctx context.Context) error {
	return s.RotateBinlogIfLargerThan(ctx, func() (int, error) {
		synced, err := s.Conn.QueryValue(ctx, "SELECT @@global.innodb_flush_log_at_trx_commit IN (1, 3)")
		if synced == "1" {
			return sqlbase.BinlogRotateSize, err
		}
		return unsyncedRotateSize, err
	})
}
