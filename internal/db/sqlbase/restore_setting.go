package sqlbase

import (
	"context"
	"fmt"
	"time"
)

// restoreSettingTimeout limits how long a cancelled operation continues.
const restoreSettingTimeout = 3 * time.Second

// RestoreSetting ends a temporary change of a global variable, even if ctx has ended. value is SQL.
// It uses a new connection if l is broken, as it is after a cancelled statement.
func (s *Server) RestoreSetting(ctx context.Context, l *Connection, variable, value string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreSettingTimeout)
	defer cancel()
	statement := "SET GLOBAL " + variable + " = " + value
	err := l.Exec(ctx, statement)
	if IsConnectionBroken(err) {
		if l, err = s.DialWithAgentAccount(ctx); err == nil {
			defer l.Close()
			err = l.Exec(ctx, statement)
		}
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w; run %s", variable, err, statement)
	}
	return nil
}
