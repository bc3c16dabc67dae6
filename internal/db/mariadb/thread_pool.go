package mariadb

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// A commit that waits for an acknowledgement keeps its thread in the thread pool, and the pool adds a
// thread only after thread_pool_stall_limit. With the default of 500 ms, the agent's statements and the
// replicas' logins would queue for minutes, so nothing could end the wait.
const lowerStallLimitSQL = "SET GLOBAL thread_pool_stall_limit = LEAST(@@global.thread_pool_stall_limit, 10)"

// prepareThreadPool runs lowerStallLimitSQL once for each status connection. A refusal must not fail
// the observation.
func (s *Server) prepareThreadPool(ctx context.Context, l *sqlbase.Connection) error {
	if !s.PrepareAckRelease || s.threadPoolPreparedOn == l {
		return nil
	}
	s.threadPoolPreparedOn = l
	if err := l.Exec(ctx, lowerStallLimitSQL); sqlbase.IsConnectionBroken(err) {
		return fmt.Errorf("lower thread_pool_stall_limit: %w", err)
	}
	return nil
}
