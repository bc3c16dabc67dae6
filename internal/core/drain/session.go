package drain

import (
	"cmp"
	"net/netip"
	"slices"
)

// Session is a session as the database server reports it.
type Session struct {
	Thread        uint64 `json:"thread"`
	User          string `json:"user"`
	Host          string `json:"host"`           // the client's host name or address
	Port          uint16 `json:"port,omitempty"` // the client's port; 0 for the Unix socket
	IsRunning     bool   `json:"running,omitempty"`
	InTransaction bool   `json:"in_transaction,omitempty"`
	// AgeSeconds is the age of the transaction, or else of the running statement.
	AgeSeconds uint64 `json:"age_s"`
	IsInternal bool   `json:"-"` // belongs to Baton, to replication or to the server
	// IsLoggingIn is true until the client has authenticated. The session may then turn out to be internal.
	IsLoggingIn bool `json:"-"`
}

type account struct{ user, host string }

func (s Session) account() account { return account{s.User, s.Host} }

// isBusy reports whether ending the session now would interrupt a client's work.
func (s Session) isBusy() bool { return !s.IsInternal && (s.IsRunning || s.InTransaction) }

// LongSessions returns the sessions whose statement or transaction is not expected to end during a
// drain, the oldest first. The server counts whole seconds, so an age of 1 can be a millisecond.
func LongSessions(all []Session) []Session {
	long := slices.DeleteFunc(slices.Clone(all), func(s Session) bool { return !s.isBusy() || float64(s.AgeSeconds) <= longRequest.Seconds() })
	slices.SortStableFunc(long, func(a, b Session) int { return cmp.Compare(b.AgeSeconds, a.AgeSeconds) })
	return long
}

// sessionIndex holds sessions by the client's port.
type sessionIndex map[uint16][]Session

func indexSessions(all []Session) sessionIndex {
	index := make(sessionIndex, len(all))
	for _, s := range all {
		index[s.Port] = append(index[s.Port], s)
	}
	return index
}

// find returns the session of a connection, if exactly one matches. If the server shows a host name,
// only the port can be compared.
func (index sessionIndex) find(client netip.AddrPort) (found Session, isKnown bool) {
	for _, s := range index[client.Port()] {
		if addr, err := netip.ParseAddr(s.Host); err == nil && addr.Unmap().WithZone("") != client.Addr() {
			continue
		}
		if isKnown {
			return Session{}, false
		}
		found, isKnown = s, true
	}
	return found, isKnown
}

// HasCurrentSessionsOf reports whether the sample's sessions still describe the connections. That is so
// if each was idle outside a transaction, and has carried no data since.
func (s Sample) HasCurrentSessionsOf(conns []Conn) bool {
	if len(s.Sessions) == 0 || slices.ContainsFunc(s.Sessions, Session.isBusy) {
		return false
	}
	before := make(map[uint64]*Conn, len(s.Conns))
	for i, c := range s.Conns {
		before[c.ID] = &s.Conns[i]
	}
	return !slices.ContainsFunc(conns, func(c Conn) bool {
		was := before[c.ID]
		return was == nil || was.HasQueuedData || c.HasQueuedData || was.DataSegments != c.DataSegments
	})
}

// UnusedConns returns the connections that have been silent for some time, and whose sessions are known to
// have no transaction and no lock.
func (s Sample) UnusedConns(isLockOwner map[uint64]bool) []Conn {
	index := indexSessions(s.Sessions)
	return slices.DeleteFunc(slices.Clone(s.Conns), func(c Conn) bool {
		session, isKnown := index.find(c.Client)
		holdsNothing := isKnown && !session.IsInternal && !session.isBusy() && !isLockOwner[session.Thread]
		return !holdsNothing || c.HasQueuedData || c.IdleAtLeast < longRequest
	})
}

// IdleThreads returns the IDs of the sessions of the sample's connections that are outside a transaction.
func (s Sample) IdleThreads() map[uint64]bool {
	index, threads := indexSessions(s.Sessions), make(map[uint64]bool, len(s.Conns))
	for _, c := range s.Conns {
		if session, isKnown := index.find(c.Client); isKnown && !session.isBusy() {
			threads[session.Thread] = true
		}
	}
	return threads
}

// TableLockTracker detects whether a session may hold a lock from LOCK TABLES. Such a session is in
// the middle of its work, but the server shows it as idle.
type TableLockTracker struct{ released uint64 }

// MayBeLocked takes the server's count of LOCK TABLES statements, and whether any table was in use
// after that count was read.
func (t *TableLockTracker) MayBeLocked(statements uint64, isAnyTableInUse bool) bool {
	if !isAnyTableInUse {
		t.released = statements
	}
	return statements != t.released
}
