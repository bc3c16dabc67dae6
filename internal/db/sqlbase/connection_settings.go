package sqlbase

import (
	"context"
	"fmt"
	"strconv"

	"github.com/baton-db/baton/internal/core/convergence"
)

// ConnectionSettings implements db.Observer. It uses the read probe's connection. Settings that a
// flavor does not have stay nil.
func (s *Server) ConnectionSettings(ctx context.Context) (convergence.ServerLimits, error) {
	var limits convergence.ServerLimits
	err := s.ReadProbeConn.Use(ctx, func(l *Connection) error {
		variables, err := l.Query(ctx, `SHOW GLOBAL VARIABLES WHERE Variable_name IN
			('wait_timeout', 'interactive_timeout', 'net_read_timeout', 'net_write_timeout', 'connect_timeout', 'back_log', 'tcp_keepalive_time')`)
		if err != nil {
			return err
		}
		value := map[string]*int64{}
		for _, row := range variables {
			if v, err := strconv.ParseInt(row["Value"], 10, 64); err == nil {
				value[row["Variable_name"]] = &v
			}
		}

		limits = convergence.ServerLimits{
			Wait: value["wait_timeout"], Interactive: value["interactive_timeout"], NetRead: value["net_read_timeout"],
			NetWrite: value["net_write_timeout"],
			Connect:  value["connect_timeout"], BackLog: value["back_log"], Keepalive: value["tcp_keepalive_time"],
		}

		status, err := l.Query(ctx, `SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_master_tx_avg_wait_time', 'Rpl_semi_sync_source_tx_avg_wait_time',
			'Rpl_semi_sync_master_tx_waits', 'Rpl_semi_sync_source_tx_waits')`)
		if err != nil {
			return err
		}
		limits.AckWait = averageAckWait(status)
		return nil
	})
	if err != nil {
		return convergence.ServerLimits{}, fmt.Errorf("read the connection settings of the server at %s: %w", s.Socket, err)
	}
	return limits, nil
}

// averageAckWait returns the average time that commits waited for an acknowledgement, or nil if no
// commit has waited.
func averageAckWait(status []map[string]string) *int64 {
	var average, waits int64
	for _, row := range status {
		switch n := int64(ParseNumber(row["Value"])); row["Variable_name"] {
		case "Rpl_semi_sync_master_tx_avg_wait_time", "Rpl_semi_sync_source_tx_avg_wait_time":
			average = n
		default:
			waits = n
		}
	}
	if waits == 0 {
		return nil
	}
	return &average
}
