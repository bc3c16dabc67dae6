// Package conntable tracks which clients are connected to the primary, so that the next primary can
// reset their connections. A host that has died cannot notify its clients itself.
//
// The primary scans its sockets periodically (Table.BeginScan) and sends the other nodes one full
// snapshot, followed by changes (Publisher, Frame). Each of those nodes keeps a copy (TableMirror).
// The package reads no socket and no clock, and writes nothing to the store. Its memory must stay
// within the configured limit, regardless of what the kernel or another node reports. Beyond the
// limit, the newest connections are omitted and counted.
//
// A table never proves that a connection exists or does not exist. It only shows the state at the
// primary's last scan.
package conntable

import (
	"encoding/binary"
	"net/netip"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A Connection is one TCP connection of a client.
type Connection struct {
	Local, Remote netip.AddrPort // the service address and the client's address
}

// An Entry is a connection and the time when it was first seen.
type Entry struct {
	Connection
	FirstSeen cluster.Instant // when the connection was first seen, on this host's clock
}

// packedConn is a Connection without pointers, so that the garbage collector does not have to scan
// a large table. IPv4 addresses are stored as IPv4-mapped.
type packedConn [36]byte

func packConnection(c Connection) (p packedConn) {
	local, remote := c.Local.Addr().As16(), c.Remote.Addr().As16()
	copy(p[:], local[:])
	copy(p[16:], remote[:])
	binary.BigEndian.PutUint16(p[32:], c.Local.Port())
	binary.BigEndian.PutUint16(p[34:], c.Remote.Port())
	return p
}

func (p packedConn) unpack() Connection {
	at := func(a, port int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(p[a:a+16])).Unmap(), binary.BigEndian.Uint16(p[port:]))
	}
	return Connection{Local: at(0, 32), Remote: at(16, 34)}
}

// Table holds the connections of one host, up to a limit.
type Table struct {
	limit  int
	index  map[packedConn]int32 // position of each connection in rows
	rows   []tableRow
	scanID uint32
}

type tableRow struct {
	packedConn
	lastScanID uint32 // the last scan that saw this connection
	firstSeen  cluster.Instant
}

// NewTable returns an empty table for up to limit connections.
func NewTable(limit int) *Table { return &Table{limit: limit, index: map[packedConn]int32{}} }

// Entries returns all connections, in no particular order.
func (t *Table) Entries() []Entry {
	all := make([]Entry, len(t.rows))
	for i, r := range t.rows {
		all[i] = r.entry()
	}
	return all
}

func (r tableRow) entry() Entry { return Entry{Connection: r.unpack(), FirstSeen: r.firstSeen} }

// put adds or updates a connection. It returns false if the table is full.
func (t *Table) put(p packedConn, since cluster.Instant) bool {
	if i, known := t.index[p]; known {
		t.rows[i].firstSeen = since
		return true
	}
	if len(t.rows) >= t.limit {
		return false
	}
	t.index[p] = int32(len(t.rows))
	t.rows = append(t.rows, tableRow{packedConn: p, lastScanID: t.scanID, firstSeen: since})
	return true
}

func (t *Table) remove(p packedConn) {
	if i, known := t.index[p]; known {
		t.removeAt(int(i))
	}
}

// removeAt removes row i by moving the last row into its place.
func (t *Table) removeAt(i int) {
	delete(t.index, t.rows[i].packedConn)
	last := len(t.rows) - 1
	if i != last {
		t.rows[i] = t.rows[last]
		t.index[t.rows[i].packedConn] = int32(i)
	}
	t.rows = t.rows[:last]
}

// A ScanChanges is the difference between one scan of the client connections and the previous one.
type ScanChanges struct {
	Added    []Entry
	Removed  []Connection
	Overflow int // number of connections omitted because the table was full
}

// A Scan is a running pass over all sockets, which updates a Table.
type Scan struct {
	table     *Table
	startedAt cluster.Instant
	change    ScanChanges
}

// BeginScan starts a scan. The caller must call Add for every connection, and then End.
func (t *Table) BeginScan(at cluster.Instant) *Scan {
	t.scanID++
	return &Scan{table: t, startedAt: at}
}

// Add records that a connection exists.
func (l *Scan) Add(c Connection) {
	p := packConnection(c)
	if i, known := l.table.index[p]; known {
		l.table.rows[i].lastScanID = l.table.scanID
		return
	}
	if !l.table.put(p, l.startedAt) {
		l.change.Overflow++
		return
	}
	l.change.Added = append(l.change.Added, Entry{Connection: p.unpack(), FirstSeen: l.startedAt})
}

// rollback removes the connections that a failed scan has added.
func (l *Scan) rollback() {
	for _, e := range l.change.Added {
		l.table.remove(packConnection(e.Connection))
	}
}

// End removes the connections that the scan did not see, and returns the changes.
func (l *Scan) End() ScanChanges {
	for i := 0; i < len(l.table.rows); {
		if r := l.table.rows[i]; r.lastScanID != l.table.scanID {
			l.change.Removed = append(l.change.Removed, r.unpack())
			l.table.removeAt(i)
			continue
		}
		i++
	}
	return l.change
}
