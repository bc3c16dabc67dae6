package mariadb

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

var _ db.NetTimeoutSetter = (*Server)(nil)

// SetNetTimeout implements db.NetTimeoutSetter.
func (s *Server) SetNetTimeout(ctx context.Context, timeout time.Duration) error {
	if timeout == 0 {
		return s.EndTemporaryChange(ctx, "slave_net_timeout")
	}
	return s.SetTemporarily(ctx, sqlbase.Variables{"slave_net_timeout": uint64(sqlbase.ReceiverTimeoutSeconds(db.Source{NetTimeout: timeout}))})
}
