package mysql

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// acknowledge says whether this server acknowledges what it receives, from its
// receiver's next connection on.
func (s *session) acknowledge(ctx context.Context, on bool) error {
	err := s.Exec(ctx, fmt.Sprintf("SET GLOBAL rpl_semi_sync_replica_enabled = %t", on))
	if !on && sqlbase.Code(err) == sqlbase.ErUnknownVariable {
		return nil // no plugin, which acknowledges nothing
	}
	return err
}

// ReplicaSemiSync implements db.Replication.
func (s *session) SetReplicaSemiSync(ctx context.Context, on bool) error {
	return s.Step(ctx, fmt.Sprintf("acknowledge %t", on), func() error {
		if err := s.acknowledge(ctx, on); err != nil {
			return err
		}
		r, err := replicationStatus(ctx, s.Link)
		if err != nil || r.ReceiverStopped() {
			return err
		}
		// The receiver looks at the setting when it connects.
		if err := s.stopReceiver(ctx); err != nil {
			return err
		}
		return s.Exec(ctx, "START REPLICA IO_THREAD"+ownChannel)
	})
}

// AcknowledgeAgain implements db.Replication.
//
// A source counts the place that a replica connects with as acknowledged, but
// by GTIDs that is the beginning of a log (tried on 8.0, 8.4 and 9.7): waiting
// commits stay where they are, until a later one is acknowledged, and somebody
// may have to wait before he writes it. Connecting by file and position frees
// them. It stays at that until the next Follow: whoever connected by GTIDs at
// once would lose the acknowledgements of what came in meanwhile, and a client
// that writes on would get one commit through each time.
func (s *session) ResendAck(ctx context.Context) error {
	connected := false
	err := s.Step(ctx, "acknowledge again", func() error {
		on, err := s.Link.Value(ctx, "SELECT @@global.rpl_semi_sync_replica_enabled")
		if sqlbase.Code(err) == sqlbase.ErUnknownVariable {
			return nil
		}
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
		by := "SOURCE_AUTO_POSITION = 1"
		if r.appliedFile != "" {
			by = fmt.Sprintf("SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = %s, SOURCE_LOG_POS = %d",
				sqlbase.Quote(r.appliedFile), r.appliedPos)
		}
		connected = true
		return s.Exec(ctx, "CHANGE REPLICATION SOURCE TO "+by+ownChannel, "START REPLICA"+ownChannel)
	})
	if err != nil || !connected {
		return err
	}

	// Outside of the step: the session is none the worse if nobody wants to wait.
	if !clock.Waited(ctx, hearing) {
		return context.Cause(ctx)
	}
	return nil
}

// hearing is when a source has surely read what a replica that has connected anew
// acknowledges: it looks for new connections once a second (measured on 8.0, 8.4 and
// 9.7). Connecting once more before that would only put it off again.
const hearing = 1200 * time.Millisecond

// quiet stops receiving, waits until everything received is applied, and stops
// applying. It returns the status after that: the receiver may have stopped in the midst
// of a transaction, the applier has not.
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
	if err := s.stopApplier(ctx); err != nil {
		return r, err
	}
	return replicationStatus(ctx, s.Link)
}
