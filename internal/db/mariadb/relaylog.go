package mariadb

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// This file finds the received transactions by reading the relay log. Normally Gtid_IO_Pos shows
// which complete transactions a replica has received, but there are two exceptions.
//
// A server restart clears Gtid_IO_Pos but keeps the relay log, which may contain acknowledged
// transactions. Until a replication thread is started, they can still be read and applied (see
// apply.go).
//
// A replica that replicates by file and offset never updates Gtid_IO_Pos. Its relay log is read
// after its receiver (I/O thread) has stopped.

// Limits on the number of relay log events that one call reads.
const (
	observeEventLimit = 2000 // event limit for one observation of the server
	noEventLimit      = 0    // read the relay log to its end
)

// relayScan stores the progress of reading the relay log of a stopped replica.
type relayScan struct {
	incarnation string      // identifies the server process
	applierPos  logPosition // the applier's position in the relay log
	receiverPos logPosition // the receiver's last position in the source's binary log

	nextEventPos       logPosition      // the next event to read
	nextAlreadyRead    bool             // the event at nextEventPos has already been read
	currentTransaction relayTransaction // the incomplete transaction; its id is empty if there is none
	isSingleStatement  bool             // the current transaction is one statement without a COMMIT
	transactions       []relayTransaction
	appliedMeanwhile   string // gtid_slave_pos, if the applier deleted files during the scan
	done               bool
}

// firstEventOffset is the offset of the first event in a log file.
const firstEventOffset = 4

// logPosition is a file name and offset in a relay log or binary log.
type logPosition struct {
	file string
	pos  uint64
}

// relayTransaction is a complete transaction in the relay log.
type relayTransaction struct {
	id    string
	start logPosition // the position of the transaction's Gtid event
}

// receivedGTIDs returns the transactions that a replica has received, and whether the result is
// complete. limit is the maximum number of events to read from the relay log of a stopped replica,
// or 0 for no limit.
func (s *Server) receivedGTIDs(ctx context.Context, l *sqlbase.Connection, r replicaStatus, executed gtid.Set,
	limit int) (gtid.Set, bool, error) {
	if !r.Configured {
		return executed, true, nil
	}
	received, err := executed.ExtendToReceivedPosition(r.receivedGTIDs)
	if err != nil {
		return gtid.Set{}, false, fmt.Errorf("read the received GTID position: %w", err)
	}
	if r.receivedGTIDs != "" && r.usingGTID || !r.IsReceiverStopped() || r.relayFile == "" {
		return received, true, nil
	}

	// The server has lost Gtid_IO_Pos or does not update it, so use a scan of the relay log. If the
	// applier is already running, the previous scan shows which transactions it will apply.
	scan, err := s.lastRelayScan(ctx, l)
	if (r.bothThreadsStopped() || !r.usingGTID) && err == nil {
		scan, err = s.scanRelayLog(ctx, l, r, limit)
	}
	if err != nil {
		return gtid.Set{}, false, err
	}
	ids := []string{scan.appliedMeanwhile}
	for _, f := range scan.transactions {
		ids = append(ids, f.id)
	}
	received, err = executed.ExtendToReceivedPosition(formatPosition(newestGTIDByDomain(ids...)))
	if err != nil {
		return gtid.Set{}, false, fmt.Errorf("read the relay log: %w", err)
	}
	return received, scan.done, nil
}

// lastRelayScan returns the most recent relay log scan since the server started.
func (s *Server) lastRelayScan(ctx context.Context, l *sqlbase.Connection) (relayScan, error) {
	id, err := s.CachedIdentity(ctx, l)
	if err != nil {
		return relayScan{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.relayScan.incarnation != id.Incarnation {
		return relayScan{incarnation: id.Incarnation, done: true}, nil
	}
	scan := s.relayScan
	scan.transactions = slices.Clone(scan.transactions) // two callers may continue from this scan concurrently
	return scan, nil
}

// scanRelayLog continues to read the relay log of a stopped replica.
func (s *Server) scanRelayLog(ctx context.Context, l *sqlbase.Connection, r replicaStatus, limit int) (relayScan, error) {
	scan, err := s.lastRelayScan(ctx, l)
	if err != nil {
		return relayScan{}, err
	}
	from, to := logPosition{r.relayFile, r.relayPos}, logPosition{r.sourceFile, r.sourcePos}
	if scan.applierPos != from || scan.receiverPos != to {
		scan = relayScan{incarnation: scan.incarnation, applierPos: from, receiverPos: to, nextEventPos: from}
	}
	for read := 0; !scan.done && (limit == 0 || read < limit); {
		n, err := scan.readBatch(ctx, l)
		if err == nil && scan.done {
			err = scan.skipDeletedFiles(ctx, l)
		}
		if err != nil {
			return relayScan{}, err
		}
		read += n
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.relayScan = scan
	return scan, nil
}

// readBatch reads one batch of relay log events.
func (c *relayScan) readBatch(ctx context.Context, l *sqlbase.Connection) (n int, err error) {
	const batchSize = 1000
	events, err := l.Query(ctx, fmt.Sprintf("SHOW RELAYLOG EVENTS IN %s FROM %d LIMIT %d",
		sqlbase.Quote(c.nextEventPos.file), c.nextEventPos.pos, batchSize+1))
	truncated := false
	if err != nil {
		if sqlbase.ErrorCode(err) != sqlbase.ErNoSuchSlaveLog {
			return 0, fmt.Errorf("read relay log %s at offset %d: %w", c.nextEventPos.file, c.nextEventPos.pos, err)
		}
		// The relay log file does not exist, or a crash truncated an event. Use only the events
		// that the server returned before that point.
		truncated = true
	}

	rowCount := len(events)
	if c.nextAlreadyRead && len(events) > 0 {
		events = events[1:]
	}
	for _, e := range events {
		c.addEvent(e)
	}
	if truncated || rowCount <= batchSize {
		// If the relay log was missing when the server started, the server returns no rows for any
		// file.
		c.moveToNextFile(rowCount == 0 && c.nextEventPos.pos == firstEventOffset)
	}
	return len(events), nil
}

// skipDeletedFiles checks a scan that has ended at a missing relay log file. A running applier
// deletes each file that it has finished. The scan may therefore have missed applied transactions,
// or ended before the last file. If it ended early, the scan continues at the applier's current
// position.
func (c *relayScan) skipDeletedFiles(ctx context.Context, l *sqlbase.Connection) error {
	r, err := queryReplicaStatus(ctx, l)
	if err != nil || r.relayFile == c.applierPos.file {
		return err
	}
	// Read gtid_slave_pos after the replication status, so that it includes every transaction
	// before the applier's relay log position.
	if c.appliedMeanwhile, err = l.QueryValue(ctx, "SELECT @@global.gtid_slave_pos"); err != nil {
		return err
	}
	if relayLogNumber(r.relayFile) > relayLogNumber(c.nextEventPos.file) {
		c.nextEventPos, c.nextAlreadyRead = logPosition{r.relayFile, r.relayPos}, false
		c.currentTransaction, c.done = relayTransaction{}, false
	}
	return nil
}

// relayLogNumber returns the sequence number in the name of a relay log file.
func relayLogNumber(file string) uint64 {
	return sqlbase.ParseNumber(file[strings.LastIndexByte(file, '.')+1:])
}

// moveToNextFile moves the scan to the next file. If the current file is missing, the scan is
// complete.
func (c *relayScan) moveToNextFile(currentFileMissing bool) {
	if currentFileMissing {
		c.done = true
		return
	}
	c.currentTransaction = relayTransaction{} // a transaction truncated by a restart does not continue in the next file
	c.nextEventPos, c.nextAlreadyRead = logPosition{nextRelayLogName(c.nextEventPos.file), firstEventOffset}, false
}

// nextRelayLogName returns the name of the next relay log file, for example db1-relay-bin.000007
// after db1-relay-bin.000006.
func nextRelayLogName(file string) string {
	i := strings.LastIndexByte(file, '.')
	n, err := strconv.ParseUint(file[i+1:], 10, 64)
	if err != nil {
		return file + ".end"
	}
	return fmt.Sprintf("%s.%06d", file[:max(i, 0)], n+1)
}

// addEvent updates the scan with one row of SHOW RELAYLOG EVENTS.
func (c *relayScan) addEvent(e map[string]string) {
	at := logPosition{e["Log_name"], sqlbase.ParseNumber(e["Pos"])}
	c.nextEventPos, c.nextAlreadyRead = at, true
	kind, text := e["Event_type"], e["Info"]
	switch {
	case kind == "Gtid":
		if m := eventGTIDPattern.FindStringSubmatch(text); m != nil {
			c.currentTransaction, c.isSingleStatement = relayTransaction{m[1], at}, !strings.HasPrefix(text, "BEGIN ")
		}
	case c.currentTransaction.id == "":
	case kind == "Xid", kind == "XA_prepare",
		strings.HasPrefix(kind, "Query") && (c.isSingleStatement || text == "COMMIT" || text == "ROLLBACK"):
		c.transactions = append(c.transactions, c.currentTransaction)
		c.currentTransaction = relayTransaction{}
	}
}

// firstUnappliedPosition returns the position of the first complete transaction that the server
// has not applied, given its gtid_slave_pos and gtid_binlog_pos. The server's own position in
// relay-log.info can be older than the data after a crash.
//
// The applier writes a DDL statement to the binary log before it updates gtid_slave_pos. If the
// server crashed between the two, only gtid_binlog_pos shows that the statement was applied.
func (c relayScan) firstUnappliedPosition(slavePos, binlogPos string) (logPosition, bool) {
	applied, logged := newestGTIDByDomain(slavePos), newestGTIDByDomain(binlogPos)
	for _, f := range c.transactions {
		for domain, p := range newestGTIDByDomain(f.id) {
			if p.seq > applied[domain].seq && p != logged[domain] {
				return f.start, true
			}
		}
	}
	return logPosition{}, false
}
