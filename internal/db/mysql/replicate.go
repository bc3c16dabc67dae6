package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// StopReceiver implements db.Replication.
//
// Measured on 9.7: 15 ms, also if the source is frozen or its path is rejected;
// but 2 s if the receiver is about to connect to a frozen source and waits for
// its greeting. A path that is rejected after that does not help, a destroyed
// connection does: 15 ms.
func (s *session) StopReceiver(ctx context.Context) (held db.ReplicaPosition, err error) {
	err = s.Step(ctx, "stop receiving", func() error {
		if err := s.endReceiver(ctx); err != nil {
			return err
		}
		h, r, err := s.held(ctx)
		held = h
		return errors.Join(err, r.Stopped())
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
	return s.Exec(ctx, "STOP REPLICA IO_THREAD"+ownChannel)
}

// allApplied stops the receiver and refuses the step if anything received is not applied.
func (s *session) allApplied(ctx context.Context, step string) (replication, error) {
	return sqlbase.AllApplied(ctx, step, s.held, s.stopReceiver)
}

// patience is how long an applier may take to stop by itself.
const patience = 200 * time.Millisecond

// killing bounds how long its workers are tried to be killed.
const killing = 2 * time.Second

// stopApplier stops the applier once everything that was received whole is
// applied. It may stand in the middle of a transaction whose rest never came,
// which is rolled back: but with several workers it hopes for the rest for a
// minute first (measured on 9.7: 61 s), unless a worker is killed (then 13 ms).
//
// A server goes on stopping when the one who asked for it is gone, and refuses all
// else about replication meanwhile: so its workers are killed also, and at once, if
// ctx ends.
func (s *session) stopApplier(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	stopping, stopped := context.WithCancel(context.WithoutCancel(ctx))
	defer stopped()
	var watch sync.WaitGroup
	var kills error
	watch.Go(func() { kills = s.server.endWorkers(stopping, ctx.Done()) })
	err := s.Exec(ctx, "STOP REPLICA SQL_THREAD"+ownChannel)
	if ctx.Err() == nil {
		stopped()
	}
	watch.Wait()
	if err != nil {
		return errors.Join(err, kills)
	}
	return nil
}

// endWorkers kills the applier's workers after patience, or when hurry is closed,
// unless ctx ends before.
func (s *Server) endWorkers(ctx context.Context, hurry <-chan struct{}) error {
	late := time.NewTimer(patience)
	defer late.Stop()
	select {
	case <-late.C:
	case <-hurry:
	case <-ctx.Done():
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, killing)
	defer cancel()
	return s.Look.Use(ctx, func(l *sqlbase.Link) error {
		workers, err := l.Query(ctx, `SELECT t.processlist_id AS id FROM performance_schema.replication_applier_status_by_worker w
			JOIN performance_schema.threads t ON t.thread_id = w.thread_id WHERE w.channel_name = ''`)
		if err != nil {
			return fmt.Errorf("list the applier's workers: %w", err)
		}
		for _, w := range workers {
			if err := sqlbase.Kill(ctx, l, sqlbase.Number(w["id"])); err != nil {
				return fmt.Errorf("end a worker of the applier: %w", err)
			}
		}
		return nil
	})
}

// WaitApplied implements db.Replication. A relay log outlives its threads, so
// the applier may be started at any time; with relay_log_recovery it does not
// outlive the server.
func (s *session) WaitApplied(ctx context.Context, want gtid.Set, progress func(applied gtid.Set)) error {
	return s.Step(ctx, "apply what was received", func() error { return s.waitApplied(ctx, want, progress) })
}

func (s *session) waitApplied(ctx context.Context, want gtid.Set, progress func(gtid.Set)) error {
	var before gtid.Set
	for started := false; ; {
		held, r, err := s.held(ctx)
		if err != nil {
			return err
		}
		if progress != nil && !held.Executed.Equal(before) {
			progress(held.Executed)
			before = held.Executed
		}
		missing := want.Subtract(held.Executed)
		switch {
		case missing.IsZero():
			return nil
		case !r.Configured, r.ReceiverStopped() && !held.Received.Contains(want):
			return fmt.Errorf("%w: lacking %s", db.ErrNotReceived, want.Subtract(held.Received))
		case r.Delay > 0:
			// Whoever waits for it cannot wait for that.
			if err := s.Exec(ctx, "STOP REPLICA SQL_THREAD"+ownChannel, "CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0"+ownChannel,
				"START REPLICA SQL_THREAD"+ownChannel); err != nil {
				return err
			}
			started = true

		case r.ApplierRuns():
		case started:
			return &db.ApplierError{Code: r.SQLErrno, Text: r.SQLError}
		default:
			if err := s.Exec(ctx, "START REPLICA SQL_THREAD"+ownChannel); err != nil {
				return err
			}
			started = true
		}

		// Returns as soon as the set is applied, and now and then to see whether
		// the applier still runs.
		const lookAgain = 100 * time.Millisecond
		if _, err := s.Link.Value(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)", missing.String(),
			lookAgain.Seconds()); err != nil {
			return err
		}
	}
}

// Detach implements db.Replication.
func (s *session) Detach(ctx context.Context) error {
	return s.Step(ctx, "forget the source", func() error {
		r, err := s.allApplied(ctx, "RESET REPLICA ALL")
		if err != nil || !r.Configured {
			return err
		}
		if err := s.stopApplier(ctx); err != nil {
			return err
		}
		return s.Exec(ctx, "RESET REPLICA ALL"+ownChannel)
	})
}

// Follow implements db.Replication. Where to go on is found out by both servers
// from their sets, whoever wrote what.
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
			err = s.stopReceiver(ctx)
		} else if _, err = s.allApplied(ctx, "CHANGE REPLICATION SOURCE"); sqlbase.SentAgain(err, source) {
			err = nil
		}
		if err != nil {
			return err
		}
		if err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL replica_net_timeout = %d", sqlbase.Silence(source))); err != nil {
			return err
		}
		if err := s.acknowledge(ctx, source.SemiSync); err != nil {
			return err
		}

		if r.byGTID && r.ApplierRuns() && r.Delay == 0 {
			if done, err := s.turnReceiver(ctx, source); done || err != nil {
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
		return s.startFollowing(ctx, source)
	})
}

// applyBacklog applies everything that the stopped receiver has received. MySQL discards no
// backlog: killing its workers is safe only once all whole transactions are applied.
func (s *session) applyBacklog(ctx context.Context) error {
	held, _, err := s.held(ctx)
	if err != nil {
		return err
	}
	return s.waitApplied(ctx, held.Received, nil)
}

// turnReceiver has the receiver alone go to another source. The applier runs on, over the same
// relay log: with it stopped the server begins a new one, which takes ten times as long (on 9.7:
// 15 ms instead of 1.5), and clients wait for the first replica. A backlog stays in the relay log,
// and the applier rolls a half-received transaction back when it reaches the new source's first event.
// It reports false if the applier has to be stopped: where the server wants that, or in the middle of
// a transaction if no commit waits for this replica. A back-fill's first event would not end that.
func (s *session) turnReceiver(ctx context.Context, source db.Source) (done bool, err error) {
	owned, err := s.Link.Value(ctx, "SELECT @@global.gtid_owned")
	if err != nil || owned != "" && !source.Lagging && !source.SemiSync {
		return false, err
	}
	err = s.Exec(ctx, "CHANGE REPLICATION SOURCE TO "+strings.Join(connection(source), ", ")+ownChannel, "START REPLICA IO_THREAD"+ownChannel)
	if sqlbase.Code(err) != 0 {
		return false, nil
	}
	return err == nil, err
}

// startFollowing has the server replicate from source. One that was killed while
// several workers applied remembers that, and refuses another source for good,
// although it goes by GTIDs. Everything received is applied (allApplied), so nothing
// is thrown away with its relay log; what its workers had not come to is missing in
// its set, and the source sends it again. The same goes for a server whose relay log a
// power loss took, which may say so only when it is to start.
func (s *session) startFollowing(ctx context.Context, source db.Source) error {
	err := s.Exec(ctx, changeSource(source), "START REPLICA"+ownChannel)
	switch sqlbase.Code(err) {
	case sqlbase.ErWorkersWereKilled, sqlbase.ErApplierInfoLost:
		err = s.Exec(ctx, "RESET REPLICA"+ownChannel, changeSource(source), "START REPLICA"+ownChannel)
	}
	return err
}

func changeSource(source db.Source) string {
	return "CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1, " + strings.Join(connection(source), ", ") + ownChannel
}

// connection is what only the receiver goes by.
func connection(source db.Source) []string {
	return append([]string{
		"SOURCE_HOST = " + sqlbase.Quote(source.ServerName()),
		fmt.Sprintf("SOURCE_PORT = %d", source.Port),
		"SOURCE_USER = " + sqlbase.Quote(source.Account.User),
		"SOURCE_PASSWORD = " + sqlbase.Quote(source.Account.Password),
		"GET_SOURCE_PUBLIC_KEY = 1", // for the password, where TLS does not hide it
		fmt.Sprintf("SOURCE_HEARTBEAT_PERIOD = %.3f", sqlbase.Heartbeat(source)),
		"SOURCE_CONNECT_RETRY = 1",
		"SOURCE_RETRY_COUNT = 0", // for ever
	}, sqlbase.TLSOptions(source.TLS, "SOURCE")...)
}
