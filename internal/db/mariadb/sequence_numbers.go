package mariadb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// SkipSequenceNumbers implements db.PrimaryOps.
//
// A server that was killed and recovers as a replica (init_rpl_role = SLAVE) discards the
// transactions that it had not fully committed, although its replicas may have received them. It
// would then reuse the first discarded GTID sequence number. To prevent that, the method commits
// one transaction with a higher gtid_seq_no, and the domain continues from that number (tested on
// 10.11). With gtid_strict_mode, the source then rejects a replica that has one of the skipped
// numbers (error 1236).
//
// This transaction writes the epoch marker, the row that records the start of the new primary's
// epoch. If it did not, the primary could crash before it writes the marker. It would then have no
// proof that its data is newer than the last, unacknowledged transactions of the previous primary.
// Each server would have transactions that the other lacks, and only the operator could decide
// between them.
//
// If the server refuses the epoch marker, the transaction is a logged statement instead. That
// statement has no lasting effect and needs only the agent's privileges (BINLOG REPLAY, RELOAD).
func (s *session) SkipSequenceNumbers(ctx context.Context, epoch cluster.Epoch,
	node cluster.NodeName) (epochMarkerRefusal string, err error) {
	err = s.RunStep(ctx, "skip GTID sequence numbers", func() error {
		got, err := s.Conn.Query(ctx, "SELECT @@global.gtid_domain_id AS domain, @@global.gtid_binlog_state AS state, @@global.gtid_slave_pos AS pos, @@global.rpl_semi_sync_master_enabled AS waits, @@global.read_only AS read_only")
		if err != nil {
			return err
		}
		if !sqlbase.IsReadOnly(got[0]["read_only"]) {
			return sqlbase.RefusalError("the server is already writable and may have reused sequence numbers")
		}
		domain := sqlbase.ParseNumber(got[0]["domain"])
		to := gtidSkipTransaction{domainGTID{domain, 0, newestGTIDByDomain(got[0]["state"], got[0]["pos"])[domain].seq + gtid.SequenceGap}, epoch, node}
		if reported := s.server.ReportedGTIDs; reported != nil {
			to.target.seq = reported().SkipSequence(uint32(domain), to.target.seq)
		}
		if sqlbase.IsOn(got[0]["waits"]) {
			epochMarkerRefusal, err = s.skipGTIDsWithoutAckWait(ctx, to)
			return err
		}
		if err := to.commit(ctx, s.Conn, func(reason string) { epochMarkerRefusal = reason }); err != nil {
			return err
		}
		if reached, err := s.binlogHasReachedSequence(ctx, to.target); err != nil || reached {
			return err
		}
		return sqlbase.RefusalError(fmt.Sprintf("the binary log did not reach sequence number %d", to.target.seq))
	})
	return epochMarkerRefusal, err
}

// gtidSkipTransaction describes a transaction that skips GTID sequence numbers.
type gtidSkipTransaction struct {
	target domainGTID
	epoch  cluster.Epoch // the epoch to write in the epoch marker
	node   cluster.NodeName
}

// commit commits the transaction. If the server refuses the epoch marker, it calls onMarkerRefused
// and commits a transaction without the marker.
func (to gtidSkipTransaction) commit(ctx context.Context, l *sqlbase.Connection, onMarkerRefused func(reason string)) error {
	// Do not wait for the row lock. The only possible holder is an earlier write of the same epoch
	// marker that is still waiting for its semi-sync acknowledgement.
	marker := fmt.Sprintf("SET STATEMENT gtid_domain_id = %d, gtid_seq_no = %d, innodb_lock_wait_timeout = 0 FOR ",
		to.target.domain, to.target.seq) + sqlbase.InsertEpochMarkerSQL
	err := l.Exec(ctx, marker, uint64(to.epoch), string(to.node))
	if err == nil || !isEpochMarkerRefusal(err) {
		return err
	}
	onMarkerRefused(err.Error())
	if err := l.Exec(ctx, fmt.Sprintf("SET SESSION gtid_domain_id = %d, gtid_seq_no = %d",
		to.target.domain, to.target.seq)); err != nil {
		return err
	}
	return l.Exec(ctx, "FLUSH HOSTS")
}

// isEpochMarkerRefusal reports whether err means that the server is healthy but refused to write
// the epoch marker.
func isEpochMarkerRefusal(err error) bool {
	switch sqlbase.ProbeOutcomeOf(err) {
	case db.VerdictDenied, db.VerdictNoSchema, db.VerdictLockWait, db.VerdictReadOnly, db.VerdictBadStatement, db.VerdictFailed:
		return true
	}
	return false
}

// binlogHasReachedSequence reports whether the binary log has reached the given sequence number.
func (s *session) binlogHasReachedSequence(ctx context.Context, next domainGTID) (bool, error) {
	is, err := s.Conn.QueryValue(ctx, "SELECT @@global.gtid_binlog_pos")
	return newestGTIDByDomain(is)[next.domain].seq >= next.seq, err
}

// skipGTIDsWithoutAckWait commits the transaction on a separate connection. It is for servers with
// semi-sync enabled, because the caller cannot wait for the acknowledgement. It returns as soon as
// the transaction is in the binary log, where it gets its sequence number. The commit keeps waiting
// inside the server, as a client's commit would.
func (s *session) skipGTIDsWithoutAckWait(ctx context.Context, transaction gtidSkipTransaction) (markerRefusal string, err error) {
	l, err := s.server.DialWithAgentAccount(ctx)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended, onMarkerRefused := make(chan error, 1), make(chan string, 1)
	go func() { ended <- transaction.commit(ctx, l, func(reason string) { onMarkerRefused <- reason }) }()
	defer func() {
		cancel()
		<-ended
		l.Close()
	}()

	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for {
		// Check whether the commit has ended before reading the position, so that the position
		// includes an ended commit.
		hasCommitted := false
		select {
		case err := <-ended:
			ended <- err
			if err != nil {
				return "", err
			}
			hasCommitted = true
		case <-poll.C:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}

		reached, err := s.binlogHasReachedSequence(ctx, transaction.target)
		switch {
		case err != nil:
			return "", err
		case reached:
			select {
			case markerRefusal = <-onMarkerRefused:
			default:
			}
			return markerRefusal, nil
		case hasCommitted:
			return "", errors.New("the transaction committed, but the binary log did not reach its sequence number")
		}
	}
}
