// Package continuity detects changes of a server's GTID history outside replication: RESET
// MASTER, RESET BINARY LOGS AND GTIDS, and a position set by a restored dump.
//
// It compares each sample of one server with the previous one. GTID sets alone are not enough,
// because a server that was reset numbers its transactions from 1 again and may pass its old
// position before the next sample. So the oldest binary log file is compared, too: a purge
// replaces it with a later file, and a reset with one whose number is not greater.
package continuity

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// LogFile describes a binary log file. The zero value is a file that could not be read.
type LogFile struct {
	Number  uint64   `json:"number"`
	Created uint32   `json:"created"`         // timestamp of its first event
	Before  gtid.Set `json:"before,omitzero"` // logged before this file; zero if unknown
}

// Sample is one reading of a server.
type Sample struct {
	Start      string `json:"start"`          // differs after every restart of the server
	Data       string `json:"data,omitempty"` // identifies the data directory; empty if unknown
	UUID       string `json:"uuid,omitempty"` // server_uuid; empty on MariaDB
	Writable   bool   `json:"writable,omitempty"`
	HasChannel bool   `json:"has_channel,omitempty"` // any replication channel is configured
	Applying   bool   `json:"applying,omitempty"`    // the applier runs

	Logged gtid.Set `json:"logged,omitzero"` // gtid_executed, or gtid_binlog_state
	Base   gtid.Set `json:"base,omitzero"`   // what a dump sets: gtid_purged, or gtid_slave_pos
	Oldest LogFile  `json:"oldest,omitzero"`
}

func (s Sample) isMySQL() bool { return s.UUID != "" }

// State is what is known of one server's history. It is stored across restarts of the agent.
type State struct {
	Last Sample `json:"last,omitzero"`
	// Change stays until the record has adopted it, the data is replaced, or the operator
	// sets a position.
	Change cluster.HistoryChange `json:"change,omitzero"`
	// Stray is the part of a writable MariaDB server's gtid_slave_pos that its binary log does
	// not contain, after a reset or after the variable was set. No replica can receive it.
	Stray gtid.Set `json:"stray,omitzero"`
	// Discarded is what a MariaDB replica had logged before a harmless RESET MASTER.
	Discarded gtid.Set `json:"discarded,omitzero"`
}

// Purged returns what a MariaDB server's binary log no longer holds, as far as it is known.
func (s State) Purged() gtid.Set { return s.Last.Oldest.Before.Union(s.Discarded) }

// Next returns the state after a sample. id identifies a change that is found in it.
func (s State) Next(now Sample, id string) State {
	last := s.Last
	if last.Data != "" && now.Data != "" && last.Data != now.Data {
		s, last = State{}, Sample{} // restored or recloned: nothing known applies to this data
	}

	writable := last.Writable || now.Writable
	what := changeBetween(last, now)
	switch {
	case !writable && isPositionSet(last, now, what != ""):
		s.Change = cluster.HistoryChange{}
	case what != "":
		s.Change = cluster.HistoryChange{ID: id, What: what, Writable: writable}
	case !now.isMySQL() && last.Start == now.Start && isLogReplaced(last, now):
		s.Discarded = last.Logged
	}

	positionSet := last.Writable && last.Start == now.Start && !last.HasChannel && !now.Base.Equal(last.Base)
	switch {
	case now.isMySQL() || now.HasChannel:
		s.Stray = gtid.Set{}
	case positionSet || writable && what != "" || !s.Stray.IsZero():
		s.Stray = now.Base.Subtract(now.Logged)
	}

	if now.Oldest.Number == 0 && what == "" {
		now.Oldest = last.Oldest
	}
	s.Last = now
	return s
}

// changeBetween describes how the history changed between two samples; empty if it continues.
func changeBetween(last, now Sample) string {
	if last.Start == "" {
		return ""
	}
	if isReset(last, now) {
		statement := "RESET MASTER"
		if now.isMySQL() {
			statement = "RESET BINARY LOGS AND GTIDS or RESET MASTER"
		}
		return fmt.Sprintf("the binary log was reset (%s) after %s", statement, last.Logged)
	}
	if now.isMySQL() && last.Writable && last.Start == now.Start && !last.HasChannel && !now.HasChannel {
		// Its own transactions may have been written and purged since the last sample.
		added := now.Base.Subtract(last.Logged)
		if added = added.Subtract(added.OfUUID(now.UUID)); !added.IsZero() {
			return fmt.Sprintf("gtid_purged was set, as by a restored dump: %s is in no binary log", added)
		}
	}
	return ""
}

// isReset reports that the binary log was restarted and the server's position did not survive.
func isReset(last, now Sample) bool {
	known := last.Oldest.Number != 0 && now.Oldest.Number != 0
	replaced := isLogReplaced(last, now)
	if replaced && now.Oldest.Before.Contains(last.Logged) {
		return false // the new log continues the old one, as after a purge
	}
	if last.Start != now.Start {
		if now.isMySQL() && now.Base.Contains(last.Logged) {
			return false // the logs were removed or renamed, and mysql.gtid_executed has kept the history
		}
		// Crash recovery may shorten the log, and a replica may have been restored in place.
		return replaced && last.Writable && last.Data != "" && last.Data == now.Data
	}

	expected := last.Logged
	if known && !replaced && !now.Logged.IsZero() {
		expected = expected.InDomainsOf(now.Logged) // FLUSH BINARY LOGS DELETE_DOMAIN_ID
	}
	if !replaced && now.Logged.Contains(expected) {
		return false
	}
	// A MariaDB replica keeps gtid_slave_pos, and replicates on from there.
	return last.Writable || now.Writable || !now.Base.Covering(now.Base).Contains(last.Logged)
}

// isLogReplaced reports that the oldest binary log is another file, and not a later one.
func isLogReplaced(last, now Sample) bool {
	was, is := last.Oldest, now.Oldest
	return is.Number != 0 && (is.Number < was.Number || is.Number == was.Number && is.Created != was.Created)
}

// isPositionSet reports that the operator has set the position of a replica, as the restore of
// a dump does: the GTID state then describes the data again.
func isPositionSet(last, now Sample, reset bool) bool {
	if last.Start != now.Start || now.Base.IsZero() || now.Base.Equal(last.Base) {
		return false
	}
	if !now.isMySQL() {
		return !last.Applying && !now.Applying // the applier advances gtid_slave_pos, too
	}
	return reset || !last.Logged.Contains(now.Base) // a purge advances gtid_purged, too
}
