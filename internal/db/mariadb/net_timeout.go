package mariadb

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

var _ db.NetTimeoutSetter = (*Server)(nil)

// SetNetTimeout implements db.NetTimeoutSetter.
func (s *Server) SetNetTimeout(ctx context.Context, timeout time.Duration) error {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.Exec(ctx, fmt.Sprintf("SET GLOBAL slave_net_timeout = %d", sqlbase.ReceiverTimeoutSeconds(db.Source{NetTimeout: timeout})))
}
