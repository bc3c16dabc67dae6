package mariadb

import (
	"context"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// FlushHostCache implements db.ConnectivityChecker. Without LOCAL, the statement would be logged
// and become an errant transaction on a replica.
func (s *Server) FlushHostCache(ctx context.Context) error {
	return s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error { return l.Exec(ctx, "FLUSH LOCAL HOSTS") })
}
