package mysql

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// setReplicaSemiSyncVariable sets whether this server acknowledges received transactions. The
// change takes effect when the receiver next connects.
func (s *session) setReplicaSemiSyncVariable(ctx context.Context, on bool) error {
	err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL rpl_semi_sync_replica_enabled = %t", on))
	if !on && sqlbase.ErrorCode(err) == sqlbase.ErUnknownVariable {
		return nil // without the plugin, semi-sync is already off
	}
	return err
}

// SetReplicaSemiSync implements db.ReplicaOps.
func (s *session) SetReplicaSemiSync(ctx context.Context, on bool) error {
	return s.replica.SetSemiSync(ctx, on, s.setReplicaSemiSyncVariable, func() error {
		return s.Exec(ctx, "START REPLICA IO_THREAD"+defaultChannelClause)
	})
}

// ResendAck implements db.ReplicaOps.
//
// When a replica connects, the source treats the replica's start position as acknowledged. With
// GTIDs, that position is the start of a binary log file (tested on 8.0, 8.4 and 9.7). Waiting
// commits then stay blocked until a later commit is acknowledged. There may be no later commit,
// because the client that would write it may itself be waiting. Connecting by file and position
// releases the waiting commits.
//
// The replica stays connected by file and position until the next ReplicateFrom. Reconnecting with
// GTIDs immediately would lose the acknowledgements of transactions that arrived in the meantime. A
// client that keeps writing would then complete only one commit per call.
func (s *session) ResendAck(ctx context.Context) error {
	connected := false
	readEnabled := func() (string, error) { return s.readVariable(ctx, "rpl_semi_sync_replica_enabled") }
	err := s.replica.ResendAck(ctx, readEnabled, func() error {
		if isAtEnd, err := s.isReceiverAtEndOfLog(ctx); err != nil || !isAtEnd {
			return err
		}
		if isRunning, err := s.replica.AreBothThreadsRunning(ctx); err != nil || !isRunning {
			return err
		}
		r, err := s.drainAndStopReplica(ctx)
		if err != nil {
			return err
		}
		positionClause := "SOURCE_AUTO_POSITION = 1"
		if r.appliedFile != "" {
			positionClause = fmt.Sprintf("SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = %s, SOURCE_LOG_POS = %d",
				sqlbase.Quote(r.appliedFile), r.appliedPos)
		}
		connected = true
		return s.startApplierWith(ctx, "CHANGE REPLICATION SOURCE TO "+positionClause+defaultChannelClause, "START REPLICA"+defaultChannelClause)
	})
	if err != nil || !connected {
		return err
	}

	// Wait outside RunStep, so that cancellation does not break the session.
	if !clock.Sleep(ctx, ackSettleTime) {
		return context.Cause(ctx)
	}
	return nil
}

// isReceiverAtEndOfLog waits for the next heartbeat, and reports whether the receiver's position is
// unchanged and the applier has reached it. The check is needed because a source first skips the
// transactions that the replica already has. During that time, heartbeats can move both positions
// into the middle of a transaction (seen on 5.7 and 8.4). Connecting by file and position at that point
// would break replication.
func (s *session) isReceiverAtEndOfLog(ctx context.Context) (bool, error) {
	const countSQL = "SELECT count_received_heartbeats FROM performance_schema.replication_connection_status WHERE channel_name = ''"
	before, err := queryReplicaStatus(ctx, s.Conn)
	if err != nil || !before.autoPosition { // a source skips no transactions for a replica that connects by position
		return err == nil, err
	}
	first, err := s.Conn.QueryValue(ctx, countSQL)
	if err != nil {
		return false, err
	}
	for deadline := time.Now().Add(heartbeatWaitLimit); time.Now().Before(deadline) && clock.Sleep(ctx, 10*time.Millisecond); {
		count, err := s.Conn.QueryValue(ctx, countSQL)
		if err != nil {
			return false, err
		}
		now, err := queryReplicaStatus(ctx, s.Conn)
		if err != nil || now.receivedGTIDs != before.receivedGTIDs {
			return false, err // a new transaction arrived; its acknowledgement releases the earlier commits
		}
		if count != first && now.receiverPosition == before.receiverPosition && now.Positions.Applied == now.Positions.Received {
			return true, nil
		}
		if now.receiverPosition != before.receiverPosition {
			before = now
			if first, err = s.Conn.QueryValue(ctx, countSQL); err != nil {
				return false, err
			}
		}
	}
	return false, ctx.Err()
}

// heartbeatWaitLimit is how long ResendAck waits for the source to become idle. If commits are
// still waiting afterwards, the agent calls ResendAck again.
const heartbeatWaitLimit = 2 * time.Second

// ackSettleTime is how long a source needs to read the acknowledgement of a reconnected replica.
// The source checks for new connections once per second (measured on 8.0, 8.4 and 9.7). If the
// replica reconnected again before then, it would only delay the acknowledgement further.
const ackSettleTime = 1200 * time.Millisecond

// drainAndStopReplica stops the receiver, waits until all received transactions are applied, and
// stops the applier. It returns the resulting status, in which the receiver's position can be
// inside a transaction but the applier's cannot.
func (s *session) drainAndStopReplica(ctx context.Context) (replicaStatus, error) {
	r, err := s.replica.DrainRelayLog(ctx)
	if err != nil {
		return r, err
	}
	if err := s.stopApplier(ctx); err != nil {
		return r, err
	}
	return queryReplicaStatus(ctx, s.Conn)
}
