package mysql

import (
	"context"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// FlushHostCache implements db.ConnectivityChecker. It sets host_cache_size to its current value,
// which empties the cache. The alternatives do not work: FLUSH HOSTS was removed in 8.3, and
// truncating the host_cache table needs a privilege that the agent lacks.
func (s *Server) FlushHostCache(ctx context.Context) error {
	return s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error {
		return l.Exec(ctx, "SET GLOBAL host_cache_size = @@global.host_cache_size")
	})
}
