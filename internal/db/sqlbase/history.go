package sqlbase

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// ParseGTIDHistory builds a db.GTIDHistory from the values of the server's variables.
func ParseGTIDHistory(logged, base, binlogIndexPath string, id db.Identity, channelCount int) (db.GTIDHistory, error) {
	h := db.GTIDHistory{HasChannel: channelCount > 0, DataDir: id.DataDir, BinlogIndexPath: binlogIndexPath}
	var errLogged, errBase error
	h.Logged, errLogged = gtid.Parse(logged)
	h.Base, errBase = gtid.Parse(base)
	if err := errors.Join(errLogged, errBase); err != nil {
		return db.GTIDHistory{}, fmt.Errorf("read the GTID state: %w", err)
	}
	return h, nil
}

// SetServerID implements db.ServerIDSetter.
func (s *Session) SetServerID(ctx context.Context, id uint32) error {
	return s.RunStep(ctx, "set server_id", func() error {
		return s.Exec(ctx, fmt.Sprintf("SET GLOBAL server_id = %d", id))
	})
}
