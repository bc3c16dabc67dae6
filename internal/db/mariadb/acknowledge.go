package mariadb

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ReplicaSemiSync implements db.Replication.
func (s *session) SetReplicaSemiSync(ctx context.Context, on bool) error {
	return s.Step(ctx, fmt.Sprintf("acknowledge %t", on), func() error {
		if err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL rpl_semi_sync_slave_enabled = %t", on)); err != nil {
			return err
		}
		r, err := replicationStatus(ctx, s.Link)
		if err != nil || r.ReceiverStopped() {
			return err
		}

		// The receiver looks at the setting when it connects. The applier must
		// run while it is stopped, or the start throws the relay log away;
		// stopReceiver sees to that, and it may have failed.
		if err := s.stopReceiver(ctx); err != nil {
			return err
		}
		if r, err = replicationStatus(ctx, s.Link); err != nil {
			return err
		}
		if !r.ApplierRuns() {
			if _, err := s.allApplied(ctx, "START SLAVE IO_THREAD"); err != nil {
				return err
			}
		}
		return s.Exec(ctx, "START SLAVE IO_THREAD")
	})
}

// AcknowledgeAgain implements db.Replication.
//
// A source counts the position that a replica connects with as acknowledged,
// but with GTIDs that is the beginning of a log (tried on 10.11): waiting
// commits stay where they are, and at AFTER_SYNC no more than two groups of
// commits are under way at once, so that no later one gets as far as to be sent
// and acknowledged. Connecting once by file and offset frees them all.
func (s *session) ResendAck(ctx context.Context) error {
	connected, err := s.connectByFile(ctx)
	if err != nil || !connected {
		return err
	}

	// Outside of a step: the session is none the worse if nobody wants to wait. It stays
	// at that connection then, until the next Follow.
	if !clock.Waited(ctx, hearing) {
		return context.Cause(ctx)
	}
	return s.Step(ctx, "receive by GTIDs again", func() error {
		r, err := s.quiet(ctx)
		if err != nil {
			return err
		}
		return s.receiveByGTIDs(ctx, r)
	})
}

// hearing is when a source has surely taken in that a replica has connected, on a busy
// host, too. Who leaves before that can stop all replication there for good, if no other
// replica is connected (seen on 10.11.19): the thread that reads acknowledgements waits for
// the next one to connect, and whoever would connect waits for it.
const hearing = time.Second

// connectByFile connects to the source by file and offset, if this server acknowledges.
func (s *session) connectByFile(ctx context.Context) (connected bool, err error) {
	err = s.Step(ctx, "acknowledge again", func() error {
		on, err := s.Link.Value(ctx, "SELECT @@global.rpl_semi_sync_slave_enabled")
		if err != nil {
			return err
		}
		r, err := replicationStatus(ctx, s.Link)
		if err != nil || !sqlbase.IsOn(on) || r.Receiver != "Yes" {
			return err
		}
		if r, err = s.quiet(ctx); err != nil {
			return err
		}

		// The receiver may have stopped in the midst of a transaction, whose
		// rest is still to come and is acknowledged then: nothing to tell again.
		if r.sourceFile == "" || r.appliedPos != r.sourcePos || r.appliedFile != r.sourceFile {
			return s.receiveByGTIDs(ctx, r)
		}
		err = s.Exec(ctx, fmt.Sprintf("CHANGE MASTER TO MASTER_USE_GTID = no, MASTER_LOG_FILE = %s, MASTER_LOG_POS = %d, MASTER_HEARTBEAT_PERIOD = %s",
			sqlbase.Quote(r.sourceFile), r.sourcePos, r.heartbeat), "START SLAVE")
		if err != nil {
			return err
		}
		connected = true
		return s.untilReceived(ctx, r.tick)
	})
	return connected, err
}

func (s *session) receiveByGTIDs(ctx context.Context, r replication) error {
	return s.Exec(ctx, "CHANGE MASTER TO MASTER_USE_GTID = slave_pos, MASTER_HEARTBEAT_PERIOD = "+r.heartbeat, "START SLAVE")
}

// quiet stops receiving, waits until everything received is applied, and stops
// applying. It returns the status of before the last.
func (s *session) quiet(ctx context.Context) (replication, error) {
	if err := s.stopReceiver(ctx); err != nil {
		return replication{}, err
	}
	held, r, err := s.held(ctx)
	if err != nil {
		return r, err
	}
	if err := s.waitApplied(ctx, held.Received, nil); err != nil {
		return r, err
	}

	// The applier's own position comes a moment later than the transactions.
	const moment = 1 // second; it may stand in a part of one, and never come
	if _, err := s.Link.Value(ctx, "SELECT MASTER_POS_WAIT(?, ?, ?)", r.sourceFile, r.sourcePos, moment); err != nil {
		return r, err
	}
	if r, err = replicationStatus(ctx, s.Link); err != nil {
		return r, err
	}
	return r, s.Exec(ctx, "STOP SLAVE")
}

// untilReceived returns once anything came in since tick, and so the source has
// taken the connection in.
func (s *session) untilReceived(ctx context.Context, tick string) error {
	for {
		r, err := replicationStatus(ctx, s.Link)
		switch {
		case err != nil:
			return err
		case r.Receiver == "Yes" && r.tick != tick:
			return nil
		case r.ReceiverStopped():
			return sqlbase.Refusal("the receiver stopped: " + r.IOError)
		}
		if !clock.Waited(ctx, 5*time.Millisecond) {
			return ctx.Err()
		}
	}
}

var _ db.ReplicaOps = (*session)(nil)
