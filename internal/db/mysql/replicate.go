package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// StopReceiver implements db.ReplicaOps.
//
// On MySQL 9.7, stopping takes 15 ms, even if the source is frozen or traffic to the source is
// rejected. It takes 2 s if the receiver is connecting to a frozen source and waiting for the
// handshake. In that case, rejecting traffic does not help, but destroying the connection reduces
// the time to 15 ms.
func (s *session) StopReceiver(ctx context.Context) (db.ReplicaPosition, error) {
	return s.replica.StopReceiver(ctx, nil)
}

// stopReceiverThread stops a running receiver.
func (s *session) stopReceiverThread(ctx context.Context, _ replicaStatus) error {
	return s.Exec(ctx, "STOP REPLICA IO_THREAD"+defaultChannelClause)
}

// applierStopGracePeriod is how long the applier gets to stop before its workers are killed.
const applierStopGracePeriod = 200 * time.Millisecond

// killWorkersTimeout is the timeout for killing the applier's workers.
const killWorkersTimeout = 2 * time.Second

// stopApplier stops the applier. All completely received transactions must already be applied. The
// applier rolls back a partially received transaction. With several workers, the applier first
// waits a minute for the rest of that transaction (61 s on 9.7); killing a worker reduces this to
// 13 ms.
//
// The server continues to stop the applier after the client has disconnected, and refuses all other
// replication statements in the meantime. So if ctx ends, the workers are killed immediately.
func (s *session) stopApplier(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// List the workers first: a query of this table can crash a server whose workers are exiting.
	workers, err := s.Conn.Query(ctx, `SELECT t.processlist_id AS id FROM performance_schema.replication_applier_status_by_worker w
		JOIN performance_schema.threads t ON t.thread_id = w.thread_id WHERE w.channel_name = ''`)
	if err != nil && sqlbase.ErrorCode(err) == 0 { // if the server refuses the query, the stop only takes longer
		return fmt.Errorf("list the applier's workers: %w", err)
	}
	if err := s.abortPartialTransactionOn57(ctx, workers); err != nil {
		return err
	}
	stopping, stopped := context.WithCancel(context.WithoutCancel(ctx))
	defer stopped()
	var watch sync.WaitGroup
	var killErr error
	watch.Go(func() { killErr = s.server.killApplierWorkers(stopping, workers, ctx.Done()) })
	err = s.Exec(ctx, "STOP REPLICA SQL_THREAD"+defaultChannelClause)
	if ctx.Err() == nil {
		stopped()
	}
	watch.Wait()
	if err != nil {
		return errors.Join(s.addBackupLockHolder(ctx, err), killErr)
	}
	return nil
}

// abortPartialTransactionOn57 kills the workers if one has a partial transaction, and waits until the
// applier has ended. After STOP REPLICA, MySQL 5.7 would wait the whole minute even without workers.
func (s *session) abortPartialTransactionOn57(ctx context.Context, workers []map[string]string) error {
	if len(workers) == 0 || !flavor.IsMySQL57(s.Conn.Version) {
		return nil
	}
	if owned, err := s.Conn.QueryValue(ctx, "SELECT @@global.gtid_owned"); err != nil || owned == "" {
		return err
	}
	now := make(chan struct{})
	close(now)
	if err := s.server.killApplierWorkers(ctx, workers, now); err != nil {
		return err
	}
	for clock.Sleep(ctx, 5*time.Millisecond) {
		if r, err := queryReplicaStatus(ctx, s.Conn); err != nil || !r.IsApplierRunning() {
			return err
		}
	}
	return context.Cause(ctx)
}

// killApplierWorkers kills the applier's workers after applierStopGracePeriod, or when killNow is
// closed. It does nothing if ctx ends first.
func (s *Server) killApplierWorkers(ctx context.Context, workers []map[string]string, killNow <-chan struct{}) error {
	late := time.NewTimer(applierStopGracePeriod)
	defer late.Stop()
	select {
	case <-late.C:
	case <-killNow:
	case <-ctx.Done():
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, killWorkersTimeout)
	defer cancel()
	return s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error {
		for _, w := range workers {
			s.applierKill.state.Store(applierKilled)
			if err := sqlbase.KillConnection(ctx, l, sqlbase.ParseNumber(w["id"])); err != nil {
				return fmt.Errorf("kill an applier worker: %w", err)
			}
		}
		return nil
	})
}

// StartApplier implements db.ReplicaOps.
func (s *session) StartApplier(ctx context.Context) error {
	return s.RunStep(ctx, "start the applier", func() error {
		if err := s.avoidSkippingOwnTransactions(ctx, gtid.Set{}); err != nil {
			return err
		}
		return s.startApplierWith(ctx, "START REPLICA SQL_THREAD"+defaultChannelClause)
	})
}

// WaitApplied implements db.ReplicaOps. MySQL keeps the relay log when the replication threads
// stop, so the applier can be started at any time. With relay_log_recovery, a server restart
// discards the relay log.
func (s *session) WaitApplied(ctx context.Context, want gtid.Set, progress func(applied gtid.Set)) error {
	return s.RunStep(ctx, "apply the received transactions", func() error { return s.waitUntilApplied(ctx, want, progress) })
}

func (s *session) waitUntilApplied(ctx context.Context, want gtid.Set, progress func(gtid.Set)) error {
	var before gtid.Set
	for started := false; ; {
		held, r, err := s.readPosition(ctx)
		if err != nil {
			return err
		}
		if progress != nil && !held.Executed.Equal(before) {
			progress(held.Executed)
			before = held.Executed
		}
		missing := want.Subtract(held.Executed)
		if !missing.IsZero() && r.Configured && !r.IsApplierRunning() && !started {
			if err := s.avoidSkippingOwnTransactions(ctx, gtid.Set{}); err != nil {
				return err
			}
		}
		switch {
		case missing.IsZero():
			return nil
		case !r.Configured, r.IsReceiverStopped() && !held.Received.Contains(want):
			return fmt.Errorf("%w: missing transactions: %s", db.ErrNotReceived, want.Subtract(held.Received))
		case r.Delay > 0: // the caller cannot wait for the delay
			if err := s.restartApplierWithoutDelay(ctx); err != nil {
				return err
			}
			started = true

		case r.IsApplierRunning():
		case started:
			return &db.ApplierError{Code: r.SQLErrno, Text: r.SQLError}
		default:
			if err := s.startApplierWith(ctx, "START REPLICA SQL_THREAD"+defaultChannelClause); err != nil {
				return err
			}
			started = true
		}

		// The query returns as soon as the set is applied. Its timeout lets the loop check that the
		// applier is still running.
		const pollInterval = 100 * time.Millisecond
		if _, err := s.Conn.QueryValue(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)", missing.String(),
			pollInterval.Seconds()); err != nil {
			return err
		}
	}
}

// restartApplierWithoutDelay keeps the relay log. While both threads are stopped, a change of the channel
// deletes that log unless it names a position there, which auto-positioning forbids. ReplicateFrom enables that again.
func (s *session) restartApplierWithoutDelay(ctx context.Context) error {
	if err := s.Exec(ctx, "STOP REPLICA SQL_THREAD"+defaultChannelClause); err != nil {
		return err
	}
	r, err := queryReplicaStatus(ctx, s.Conn)
	if err != nil {
		return err
	}
	change := "CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0"
	if r.IsReceiverStopped() {
		change += fmt.Sprintf(", SOURCE_AUTO_POSITION = 0, RELAY_LOG_FILE = %s, RELAY_LOG_POS = %d", sqlbase.Quote(r.relayFile), r.relayPos)
	}
	return s.startApplierWith(ctx, change+defaultChannelClause, "START REPLICA SQL_THREAD"+defaultChannelClause)
}

// DetachFromSource implements db.ReplicaOps.
func (s *session) DetachFromSource(ctx context.Context) error {
	return s.replica.Detach(ctx, "RESET REPLICA ALL", func() error {
		if err := s.stopApplier(ctx); err != nil {
			return err
		}
		return s.Exec(ctx, "RESET REPLICA ALL"+defaultChannelClause)
	})
}

// PrepareChannel implements db.ChannelPreparer.
func (s *session) PrepareChannel(ctx context.Context, source db.Source) error {
	return s.replica.PrepareChannel(ctx, source, s.changeSourceSQL(source), s.Exec)
}

// ReplicateFrom implements db.ReplicaOps. The replica and its source determine the start position
// from their GTID sets, regardless of which server wrote the transactions.
func (s *session) ReplicateFrom(ctx context.Context, source db.Source) error {
	return s.replica.ReplicateFrom(ctx, source, func(r replicaStatus) (err error) {
		if source.Lagging {
			err = s.replica.StopReceiverAndVerify(ctx)
		} else if _, err = s.replica.RequireAllApplied(ctx, "CHANGE REPLICATION SOURCE"); sqlbase.CanSourceResendBacklog(err, source) {
			err = nil
		}
		if err != nil {
			return err
		}
		if err := s.avoidSkippingOwnTransactions(ctx, source.ExpectedGTIDs); err != nil {
			return err
		}
		if err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL replica_net_timeout = %d", sqlbase.ReceiverTimeoutSeconds(source))); err != nil {
			return err
		}
		if err := s.setReplicaSemiSyncVariable(ctx, source.SemiSync); err != nil {
			return err
		}

		if source.ReceiverOnly {
			return s.startOnlyReceiver(ctx, r, source)
		}
		mustReset, err := s.mustResetWorkerPositions(ctx, r, source)
		if err != nil {
			return err
		}
		if r.autoPosition && r.IsApplierRunning() && r.Delay == 0 && !mustReset {
			if done, err := s.switchReceiverToSource(ctx, source); done || err != nil {
				return err
			}
		}
		if source.Lagging {
			if err := s.applyBacklog(ctx); err != nil {
				return err
			}
		}
		if err := s.stopApplier(ctx); err != nil {
			return err
		}
		return s.startReplication(ctx, source)
	})
}

func (s *session) startOnlyReceiver(ctx context.Context, r replicaStatus, source db.Source) error {
	change, start := s.changeSourceSQL(source), "START REPLICA IO_THREAD"+defaultChannelClause
	if s.replica.IsPreparedWith(r.Replica, change) {
		return s.Exec(ctx, start)
	}
	return s.Exec(ctx, change, start)
}

// mustResetWorkerPositions reports whether the source may change only while the applier is stopped.
// Before 8.0.26, each start of a parallel applier searches the relay log for the last position of
// every worker. If that position belongs to the old source, the start can fail with error 1201.
func (s *session) mustResetWorkerPositions(ctx context.Context, r replicaStatus, source db.Source) (bool, error) {
	if !flavor.IsMySQLBefore8026(s.Conn.Version) || r.Host == source.ServerName() && r.Port == source.Port {
		return false, nil
	}
	workers, err := s.readVariable(ctx, "replica_parallel_workers")
	return workers != "0", err
}

// applyBacklog applies all transactions that the stopped receiver has received. On MySQL, the
// driver never discards received transactions, because killing the applier's workers is safe only
// after all complete transactions are applied.
func (s *session) applyBacklog(ctx context.Context) error {
	held, _, err := s.readPosition(ctx)
	if err != nil {
		return err
	}
	return s.waitUntilApplied(ctx, held.Received, nil)
}

// switchReceiverToSource connects the receiver to another source while the applier keeps running on
// the same relay log. This is faster, which matters because clients are waiting for the first
// replica: with a stopped applier, the server creates a new relay log (15 ms instead of 1.5 ms on
// 9.7). Unapplied transactions stay in the relay log. The applier rolls back a partially received
// transaction when it reaches the new source's first event.
//
// It returns false in two cases, in which the caller must stop the applier. First, the server may
// require a stopped applier. Second, the applier may be in the middle of a transaction while no
// commit waits for this replica. The first event of a backfill would not end that transaction.
func (s *session) switchReceiverToSource(ctx context.Context, source db.Source) (done bool, err error) {
	owned, err := s.Conn.QueryValue(ctx, "SELECT @@global.gtid_owned")
	if err != nil || owned != "" && !source.Lagging && !source.SemiSync {
		return false, err
	}
	err = s.Exec(ctx, "CHANGE REPLICATION SOURCE TO "+strings.Join(s.receiverOptions(source), ", ")+defaultChannelClause, "START REPLICA IO_THREAD"+defaultChannelClause)
	if sqlbase.ErrorCode(err) != 0 {
		return false, nil
	}
	return err == nil, err
}

// startReplication starts replication from source.
//
// If a server was killed while several workers were applying, it refuses every later change of
// source, even with GTIDs. The function then resets the channel. This discards no data, because all
// received transactions are applied (see RequireAllApplied). Transactions that the workers had not
// reached are missing from the GTID set, and the source sends them again. The channel is also reset
// if the server lost its relay log in a power failure; the server may report that only at START
// REPLICA.
func (s *session) startReplication(ctx context.Context, source db.Source) error {
	err := s.startApplierWith(ctx, s.changeSourceSQL(source), "START REPLICA"+defaultChannelClause)
	switch sqlbase.ErrorCode(err) {
	case sqlbase.ErApplierWorkerGaps, sqlbase.ErApplierInfoLost, sqlbase.ErSourceInfoLost:
		err = s.startApplierWith(ctx, "RESET REPLICA"+defaultChannelClause, s.changeSourceSQL(source), "START REPLICA"+defaultChannelClause)
	}
	return err
}

func (s *session) changeSourceSQL(source db.Source) string {
	return "CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1, " + strings.Join(s.receiverOptions(source), ", ") + defaultChannelClause
}

// receiverOptions returns the CHANGE REPLICATION SOURCE options that affect only the receiver.
func (s *session) receiverOptions(source db.Source) []string {
	options := []string{
		"SOURCE_HOST = " + sqlbase.Quote(source.ServerName()),
		fmt.Sprintf("SOURCE_PORT = %d", source.Port),
		"SOURCE_USER = " + sqlbase.Quote(source.Account.User),
		"SOURCE_PASSWORD = " + sqlbase.Quote(source.Account.Password),
		fmt.Sprintf("SOURCE_HEARTBEAT_PERIOD = %.3f", sqlbase.HeartbeatIntervalSeconds(source)),
		"SOURCE_CONNECT_RETRY = 1",
		"SOURCE_RETRY_COUNT = 0", // the receiver retries the connection forever
	}
	if !flavor.IsMySQL57(s.Conn.Version) {
		options = append(options, "GET_SOURCE_PUBLIC_KEY = 1") // encrypts the password if TLS is not used
	}
	return append(options, sqlbase.ChangeMasterTLSOptions(source.TLS, "SOURCE")...)
}
