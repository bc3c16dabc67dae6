// Package continuity detects changes of a server's GTID history that replication did not cause:
// RESET MASTER, RESET BINARY LOGS AND GTIDS, and a GTID position set by restoring a dump.
//
// The package compares each sample of a server's GTID state with the previous sample. Comparing
// GTID sets is not enough. A server that was reset numbers its transactions from 1 again, and may
// pass its old position before the next sample. So the package also compares the oldest binary log
// file. After a purge, the oldest file has a higher number than before. After a reset, the oldest
// file is new but its number is not higher.
package continuity

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// BinlogFile describes a binary log file. The zero value means that the file could not be read.
type BinlogFile struct {
	Number  uint64   `json:"number"`
	Created uint32   `json:"created"`         // timestamp of the file's first event
	Before  gtid.Set `json:"before,omitzero"` // transactions logged before this file; zero if unknown
}

// GTIDStateSample is one observation of a server's GTID state.
type GTIDStateSample struct {
	Incarnation string `json:"start"`          // identifies the server process; changes with every restart
	DataDirID   string `json:"data,omitempty"` // identifies the data directory; empty if unknown
	UUID        string `json:"uuid,omitempty"` // server_uuid; empty on MariaDB
	Writable    bool   `json:"writable,omitempty"`
	HasChannel  bool   `json:"has_channel,omitempty"` // any replication channel is configured
	Applying    bool   `json:"applying,omitempty"`    // the replication applier is running

	Logged gtid.Set   `json:"logged,omitzero"` // Logged is gtid_executed on MySQL and gtid_binlog_state on MariaDB
	Base   gtid.Set   `json:"base,omitzero"`   // Base is gtid_purged (MySQL) or gtid_slave_pos (MariaDB); restoring a dump sets it
	Oldest BinlogFile `json:"oldest,omitzero"`
}

func (s GTIDStateSample) isMySQL() bool { return s.UUID != "" }

// GTIDHistoryState tracks the GTID history of one server. The agent saves the state so that it
// survives agent restarts.
type GTIDHistoryState struct {
	Last GTIDStateSample `json:"last,omitzero"`
	// Change is the detected change of the GTID history. It stays set until the cluster record
	// contains it, the data is replaced, or the operator sets a GTID position.
	Change cluster.HistoryChange `json:"change,omitzero"`
	// StrayPosition holds the GTIDs that are in a writable MariaDB server's gtid_slave_pos but not
	// in its binary log. This happens after a binary log reset or after the variable was set
	// manually. No replica can receive these transactions.
	StrayPosition gtid.Set `json:"stray,omitzero"`
	// Discarded holds the transactions that RESET MASTER removed from a MariaDB replica's binary
	// log. That reset was harmless, because the replica kept its replication position.
	Discarded gtid.Set `json:"discarded,omitzero"`
}

// PurgedGTIDs returns the transactions that are known to be missing from a MariaDB server's binary
// log.
func (s GTIDHistoryState) PurgedGTIDs() gtid.Set { return s.Last.Oldest.Before.Union(s.Discarded) }

// WithSample returns the state updated with a new sample. If the sample shows a change of the GTID
// history, that change gets the ID changeID.
func (s GTIDHistoryState) WithSample(sample GTIDStateSample, changeID string) GTIDHistoryState {
	last := s.Last
	if last.DataDirID != "" && sample.DataDirID != "" && last.DataDirID != sample.DataDirID {
		s, last = GTIDHistoryState{}, GTIDStateSample{} // the data was restored or recloned, so the previous state does not apply
	}

	writable := last.Writable || sample.Writable
	what := describeGTIDHistoryChange(last, sample)
	switch {
	case !writable && wasPositionSetByOperator(last, sample, what != ""):
		s.Change = cluster.HistoryChange{}
	case what != "":
		s.Change = cluster.HistoryChange{ID: changeID, What: what, Writable: writable}
	case !sample.isMySQL() && last.Incarnation == sample.Incarnation && wasOldestBinlogReplaced(last, sample):
		s.Discarded = last.Logged
	}

	positionSet := last.Writable && last.Incarnation == sample.Incarnation && !last.HasChannel && !sample.Base.Equal(last.Base)
	switch {
	case sample.isMySQL() || sample.HasChannel:
		s.StrayPosition = gtid.Set{}
	case positionSet || writable && what != "" || !s.StrayPosition.IsZero():
		s.StrayPosition = sample.Base.Subtract(sample.Logged)
	}

	if sample.Oldest.Number == 0 && what == "" {
		sample.Oldest = last.Oldest
	}
	s.Last = sample
	return s
}

// describeGTIDHistoryChange describes how the GTID history changed between two samples. It returns "" if the
// history is continuous.
func describeGTIDHistoryChange(last, now GTIDStateSample) string {
	if last.Incarnation == "" {
		return ""
	}
	if wasBinlogReset(last, now) {
		statement := "RESET MASTER"
		if now.isMySQL() {
			statement = "RESET BINARY LOGS AND GTIDS or RESET MASTER"
		}
		return fmt.Sprintf("the binary log was reset (%s) after %s", statement, last.Logged)
	}
	if now.isMySQL() && last.Writable && last.Incarnation == now.Incarnation && !last.HasChannel && !now.HasChannel {
		// Ignore the server's own transactions, which may have been written and purged since the
		// last sample.
		added := now.Base.Subtract(last.Logged)
		if added = added.Subtract(added.FilterByServerUUID(now.UUID)); !added.IsZero() {
			return fmt.Sprintf("gtid_purged was set, as by a restored dump: %s is in no binary log", added)
		}
	}
	return ""
}

// wasBinlogReset reports whether the binary log was reset and the server lost its GTID position.
func wasBinlogReset(last, now GTIDStateSample) bool {
	known := last.Oldest.Number != 0 && now.Oldest.Number != 0
	replaced := wasOldestBinlogReplaced(last, now)
	if replaced && now.Oldest.Before.Contains(last.Logged) {
		return false // the new binary log continues the old one, as after a purge
	}
	if last.Incarnation != now.Incarnation {
		if now.isMySQL() && now.Base.Contains(last.Logged) {
			return false // the logs were removed or renamed, and mysql.gtid_executed has kept the history
		}
		// After a restart, a shorter binary log does not prove a reset. Crash recovery may have
		// truncated the log, or a replica may have been restored into its existing data directory.
		return replaced && last.Writable && last.DataDirID != "" && last.DataDirID == now.DataDirID
	}

	expected := last.Logged
	if known && !replaced && !now.Logged.IsZero() {
		expected = expected.FilterByDomainsOf(now.Logged) // ignore domains removed by FLUSH BINARY LOGS DELETE_DOMAIN_ID
	}
	if !replaced && now.Logged.Contains(expected) {
		return false
	}
	// A MariaDB replica keeps gtid_slave_pos and continues to replicate from that position.
	return last.Writable || now.Writable || !now.Base.WithWildcardRangesUpTo(now.Base).Contains(last.Logged)
}

// wasOldestBinlogReplaced reports whether the oldest binary log file was replaced by a file whose number is
// not higher.
func wasOldestBinlogReplaced(last, now GTIDStateSample) bool {
	was, is := last.Oldest, now.Oldest
	return is.Number != 0 && (is.Number < was.Number || is.Number == was.Number && is.Created != was.Created)
}

// wasPositionSetByOperator reports whether the operator has set the position of a replica, for example by
// restoring a dump. The GTID state then describes the data again.
func wasPositionSetByOperator(last, now GTIDStateSample, reset bool) bool {
	if last.Incarnation != now.Incarnation || now.Base.IsZero() || now.Base.Equal(last.Base) {
		return false
	}
	if !now.isMySQL() {
		return !last.Applying && !now.Applying // a running applier changes gtid_slave_pos too, so the applier must have been stopped
	}
	return reset || !last.Logged.Contains(now.Base) // a purge changes gtid_purged too, but adds only transactions that were already logged
}
