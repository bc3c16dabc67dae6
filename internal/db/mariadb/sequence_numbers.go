package mariadb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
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
		got, err := s.Conn.Query(ctx, "SELECT @@global.gtid_domain_id AS domain, @@global.server_id AS id, @@global.gtid_binlog_state AS state, @@global.gtid_slave_pos AS pos, @@global.rpl_semi_sync_master_enabled AS waits, @@global.read_only AS read_only")
		if err != nil {
			return err
		}
		if !sqlbase.IsReadOnly(got[0]["read_only"]) {
			return sqlbase.RefusalError("the server is already writable and may have reused sequence numbers")
		}
		var reported gtid.Set
		if s.server.ReportedGTIDs != nil {
			reported = s.server.ReportedGTIDs()
		}
		targets := planSkips(sqlbase.ParseNumber(got[0]["domain"]), sqlbase.ParseNumber(got[0]["id"]), newestGTIDByDomain(got[0]["state"], got[0]["pos"]), reported)
		to := gtidSkipTransaction{targets[0], epoch, node}
		if sqlbase.IsOn(got[0]["waits"]) {
			epochMarkerRefusal, err = s.skipGTIDsWithoutAckWait(ctx, to, nil)
		} else {
			epochMarkerRefusal, err = s.skipGTIDs(ctx, to)
		}
		if err != nil {
			return err
		}
		return s.skipInOtherDomains(ctx, targets[1:])
	})
	return epochMarkerRefusal, err
}

// planSkips returns the next GTID of the server's own domain, followed by those of the other domains in
// which the server has written last. Any further domain may belong to an external source, whose
// transactions gtid_strict_mode would refuse after a skip.
func planSkips(ownDomain, serverID uint64, newest map[uint64]domainGTID, reported gtid.Set) (targets []domainGTID) {
	written := newestGTIDByDomain(reported.FilterByServerID(uint32(serverID)).String())
	for domain, g := range newest {
		if g.seq >= written[domain].seq {
			written[domain] = g
		}
	}
	maps.DeleteFunc(written, func(domain uint64, g domainGTID) bool { return domain == ownDomain || g.server != serverID })
	for _, domain := range append([]uint64{ownDomain}, slices.Sorted(maps.Keys(written))...) {
		targets = append(targets, domainGTID{domain, 0, reported.SkipSequence(uint32(domain), newest[domain].seq+gtid.SequenceGap)})
	}
	return targets
}

// skipGTIDs commits the transaction on a server whose commits do not wait for acknowledgements.
func (s *session) skipGTIDs(ctx context.Context, to gtidSkipTransaction) (markerRefusal string, err error) {
	if err := to.commit(ctx, s.Conn, func(reason string) { markerRefusal = reason }); err != nil {
		return markerRefusal, err
	}
	if reached, err := s.binlogHasReachedSequence(ctx, to.target); err != nil || reached {
		return markerRefusal, err
	}
	return markerRefusal, sqlbase.RefusalError(fmt.Sprintf("the binary log did not reach sequence number %d", to.target.seq))
}

// otherDomainWait limits the wait for a skip that is queued behind unacknowledged commits. The
// promotion must not depend on a replica, and the skip stays in the server's queue.
const otherDomainWait = 250 * time.Millisecond

func (s *session) skipInOtherDomains(ctx context.Context, targets []domainGTID) error {
	for _, target := range targets {
		if _, err := s.skipGTIDsWithoutAckWait(ctx, gtidSkipTransaction{target: target}, time.After(otherDomainWait)); err != nil {
			return err
		}
	}
	return nil
}

// gtidSkipTransaction describes a transaction that skips GTID sequence numbers.
type gtidSkipTransaction struct {
	target domainGTID
	epoch  cluster.Epoch // the epoch to write in the epoch marker; 0 for no marker
	node   cluster.NodeName
}

// commit commits the transaction. If the server refuses the epoch marker, it calls onMarkerRefused
// and commits a transaction without the marker.
func (to gtidSkipTransaction) commit(ctx context.Context, l *sqlbase.Connection, onMarkerRefused func(reason string)) error {
	if to.epoch == 0 {
		return to.commitWithoutMarker(ctx, l)
	}
	// Do not wait for the row lock. The only possible holder is an earlier write of the same epoch
	// marker that is still waiting for its semi-sync acknowledgement.
	marker := fmt.Sprintf("SET STATEMENT gtid_domain_id = %d, gtid_seq_no = %d, innodb_lock_wait_timeout = 0 FOR ",
		to.target.domain, to.target.seq) + sqlbase.InsertEpochMarkerSQL
	err := l.Exec(ctx, marker, uint64(to.epoch), string(to.node))
	if err == nil || !isEpochMarkerRefusal(err) {
		return err
	}
	onMarkerRefused(err.Error())
	return to.commitWithoutMarker(ctx, l)
}

func (to gtidSkipTransaction) commitWithoutMarker(ctx context.Context, l *sqlbase.Connection) error {
	// The server checks the number against the domain that the session had before the statement.
	if err := l.Exec(ctx, fmt.Sprintf("SET SESSION gtid_domain_id = %d", to.target.domain)); err != nil {
		return err
	}
	if err := l.Exec(ctx, fmt.Sprintf("SET SESSION gtid_seq_no = %d", to.target.seq)); err != nil {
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
// inside the server, as a client's commit would. It also returns without an error when stopWaiting fires.
func (s *session) skipGTIDsWithoutAckWait(ctx context.Context, transaction gtidSkipTransaction, stopWaiting <-chan time.Time) (markerRefusal string, err error) {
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
		case <-stopWaiting:
			return "", nil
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
