package mariadb

import (
	"context"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// tooLong is how long a binary log is that is better ended even where that can cost a copy:
// a replica that comes to follow is kept for a millisecond by each MB.
const tooLong = 32 << 20

// BeginLog implements db.Serving.
//
// Where commits do not sync the engine's log, a server that is killed within about a second of
// a new binary log comes back without the transactions in it, although their rows are there
// (tried on 10.11, with init_rpl_role = SLAVE): it cannot follow then, and needs a copy. So
// there a log may grow for longer.
func (s *session) RotateLargeBinlog(ctx context.Context) error {
	return s.EndLog(ctx, func() (int, error) {
		synced, err := s.Link.Value(ctx, "SELECT @@global.innodb_flush_log_at_trx_commit IN (1, 3)")
		if synced == "1" {
			return sqlbase.LongLog, err
		}
		return tooLong, err
	})
}
