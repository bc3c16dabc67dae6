package mariadb

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// StopReceiver implements db.Replication.
//
// With semi-synchronous replication the ending receiver connects to its source
// once more, to end its stream there. Measured on 10.11: 5 ms if the source
// lives, or its path is rejected by a TCP reset, or its process is gone; the
// whole rpl_semi_sync_slave_kill_conn_timeout (5 s by default, here 1 s; at
// most 2 s were seen) if it is frozen or its path swallows packets; and 24 s if
// that is 0. Switching rpl_semi_sync_slave_enabled off first does not help: so
// the path should be rejected before.
func (s *session) StopReceiver(ctx context.Context) (held db.ReplicaPosition, err error) {
	err = s.Step(ctx, "stop receiving", func() error {
		if err := s.endReceiver(ctx); err != nil {
			return err
		}
		h, r, err := s.held(ctx)
		held = h
		if err := errors.Join(err, r.Stopped()); err != nil || !r.hasLargePartial(held) {
			return err
		}
		return s.beginRollback(ctx)
	})
	return held, err
}

func (s *session) stopReceiver(ctx context.Context) error {
	if err := s.endReceiver(ctx); err != nil {
		return err
	}
	r, err := replicationStatus(ctx, s.Link)
	return errors.Join(err, r.Stopped())
}

// endReceiver ends the receiver, if it runs. All elections wait for this.
func (s *session) endReceiver(ctx context.Context) error {
	r, err := replicationStatus(ctx, s.Link)
	if err != nil || r.ReceiverStopped() {
		return err
	}
	if !r.ApplierRuns() {
		// As long as the receiver runs, this keeps the relay log; afterwards it
		// would need the way round in apply.go. Its failure is told by
		// WaitApplied.
		if err := s.Exec(ctx, "START SLAVE SQL_THREAD"); err != nil && sqlbase.Code(err) == 0 {
			return err
		}
	}

	if !s.hasty {
		if err := s.Exec(ctx, "SET GLOBAL rpl_semi_sync_slave_kill_conn_timeout = 1"); err != nil {
			return err
		}
		s.hasty = true
	}
	return s.Exec(ctx, "STOP SLAVE IO_THREAD")
}

// allApplied stops the receiver and refuses the step if anything received is not applied.
func (s *session) allApplied(ctx context.Context, step string) (replication, error) {
	return sqlbase.AllApplied(ctx, step, s.held, s.stopReceiver)
}

// Detach implements db.Replication.
func (s *session) Detach(ctx context.Context) error {
	return s.Step(ctx, "forget the source", func() error {
		r, err := s.allApplied(ctx, "RESET SLAVE ALL")
		if err != nil || !r.Configured {
			return err
		}
		// The applier may stand in the middle of a transaction whose rest never
		// came: stopping it rolls that back.
		return s.Exec(ctx, "STOP SLAVE", "RESET SLAVE ALL")
	})
}

// Follow implements db.Replication.
//
// The position to replicate from is gtid_slave_pos. That of a server that wrote
// on its own, an old primary, knows nothing of its own writes: it is first
// brought up to the binary log. (MASTER_USE_GTID=current_pos would do that at
// every start of replication, also after somebody wrote by mistake.)
func (s *session) ReplicateFrom(ctx context.Context, source db.Source) error {
	return s.Step(ctx, fmt.Sprintf("follow %s", source.Node), func() error {
		r, err := replicationStatus(ctx, s.Link)
		if err != nil {
			return err
		}
		if err := s.server.CheckChannels(r.named); err != nil {
			return err
		}
		if source.Lagging {
			if done, err := s.resumeOrApply(ctx, source); done || err != nil {
				return err
			}
		}
		applied, err := s.allApplied(ctx, "CHANGE MASTER")
		if err != nil && !sqlbase.SentAgain(err, source) {
			return err
		}
		var discarded gtid.Set
		if unapplied, is := errors.AsType[*db.UnappliedError](err); is && source.Lagging {
			discarded, err = unapplied.Missing, s.stopLaggingApplier(ctx)
		} else {
			err = s.Exec(ctx, "STOP SLAVE")
		}
		if err != nil {
			return err
		}
		if err := s.bringUpPosition(ctx); err != nil {
			return err
		}
		if err := s.setReceiverOptions(ctx, source); err != nil {
			return err
		}
		err = s.Exec(ctx, changeMaster(source)+applied.keepRelayLog())
		if sqlbase.Code(err) != 0 {
			err = s.Exec(ctx, changeMaster(source))
		}
		if sqlbase.Code(err) == sqlbase.ErSourceInfoLost {
			// A power loss took the relay log, which servers do not sync. What could be
			// read of it is applied; what could not comes again.
			err = s.Exec(ctx, "RESET SLAVE ALL", changeMaster(source))
		}
		if err != nil {
			return err
		}
		if !discarded.IsZero() {
			return s.refetch(ctx, discarded)
		}
		return s.Exec(ctx, "START SLAVE")
	})
}

// setReceiverOptions sets the variables that the receiver reads when it connects.
func (s *session) setReceiverOptions(ctx context.Context, source db.Source) error {
	err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL slave_net_timeout = %d, GLOBAL rpl_semi_sync_slave_kill_conn_timeout = 1, "+
		"GLOBAL rpl_semi_sync_slave_enabled = %t", sqlbase.Silence(source), source.SemiSync))
	s.hasty = err == nil
	return err
}

// bringUpPosition sets gtid_slave_pos to the newest transaction of each domain
// that the server has, whoever wrote it.
func (s *session) bringUpPosition(ctx context.Context) error {
	got, err := s.Link.Query(ctx, "SELECT @@global.gtid_slave_pos AS pos, @@global.gtid_binlog_pos AS logged")
	if err != nil {
		return err
	}
	is, want := newest(got[0]["pos"]), newest(got[0]["pos"], got[0]["logged"])
	if write(is) == write(want) {
		return nil
	}
	return s.Exec(ctx, "SET GLOBAL gtid_slave_pos = "+sqlbase.Quote(write(want)))
}

// keepRelayLog has CHANGE MASTER leave the relay log alone, as long as there is one. START
// SLAVE begins another one in any case, and to do that twice costs the disk four more syncs.
func (r replication) keepRelayLog() string {
	if r.relayFile == "" || r.relayPos == 0 {
		return ""
	}
	return fmt.Sprintf(", RELAY_LOG_FILE = %s, RELAY_LOG_POS = %d", sqlbase.Quote(r.relayFile), r.relayPos)
}

func changeMaster(source db.Source) string {
	options := []string{
		"MASTER_HOST = " + sqlbase.Quote(source.ServerName()),
		fmt.Sprintf("MASTER_PORT = %d", source.Port),
		"MASTER_USER = " + sqlbase.Quote(source.Account.User),
		"MASTER_PASSWORD = " + sqlbase.Quote(source.Account.Password),
		"MASTER_USE_GTID = slave_pos",
		fmt.Sprintf("MASTER_HEARTBEAT_PERIOD = %.3f", sqlbase.Heartbeat(source)),
		"MASTER_CONNECT_RETRY = 1",
	}
	options = append(options, sqlbase.TLSOptions(source.TLS, "MASTER")...)
	return "CHANGE MASTER TO " + strings.Join(options, ", ")
}
