package conntable

import (
	"slices"
	"sync"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxRetainedScans is the number of connection scans whose changes the Publisher keeps. A reader that
// lags further behind gets a full snapshot.
const maxRetainedScans = 16

// Publisher maintains a connection table and publishes its changes to readers. A slow reader never
// delays the scans.
type Publisher struct {
	mu        sync.Mutex
	table     *Table
	overflow  int
	scannedAt cluster.Instant // start time of the latest scan
	scanCount uint64          // number of completed scans
	changes   []ScanChanges   // changes of the latest scans
	updated   chan struct{}   // closed after the next scan, and by Close, to wake the readers
	closed    bool
}

// NewPublisher returns a Publisher with an empty table for up to limit connections.
func NewPublisher(limit int) *Publisher {
	return &Publisher{table: NewTable(limit), updated: make(chan struct{})}
}

// Update calls scan, which must report every current connection, and updates the table. If scan
// fails, the table stays unchanged. Readers are blocked during the call.
func (f *Publisher) Update(at cluster.Instant, scan func(saw func(Connection)) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.table.BeginScan(at)
	if err := scan(l.Add); err != nil {
		l.rollback()
		return err
	}
	c := l.End()
	f.scannedAt, f.overflow = at, c.Overflow
	f.scanCount++
	f.retainChange(c)
	f.wakeReaders()
	return nil
}

// retainChange stores the changes of one connection scan for readers that lag slightly. It discards
// the oldest changes, so that the stored changes never contain more connections than the table's
// limit.
func (f *Publisher) retainChange(c ScanChanges) {
	f.changes = append(f.changes, c)
	size := 0
	for i := len(f.changes) - 1; i >= 0; i-- {
		size += len(f.changes[i].Added) + len(f.changes[i].Removed)
		if len(f.changes)-i > maxRetainedScans || size > f.table.limit {
			f.changes = slices.Delete(f.changes, 0, i+1)
			return
		}
	}
}

func (f *Publisher) wakeReaders() {
	close(f.updated)
	f.updated = make(chan struct{})
}

// Close signals to the readers that no more changes will follow.
func (f *Publisher) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.wakeReaders()
}

// FramesAfter returns the frames for all changes after scan number lastScan. It returns a full
// snapshot if lastScan is 0 or those changes are no longer stored. Connection ages are computed at
// the time now. FramesAfter also returns the number of the latest scan and a channel that is closed
// at the next update. open is false after Close.
func (f *Publisher) FramesAfter(lastScan uint64, now cluster.Instant) (frames []Frame, newest uint64,
	updated <-chan struct{}, open bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch missed := f.scanCount - lastScan; {
	case f.scanCount == 0 || missed == 0:
	case lastScan == 0 || missed > uint64(len(f.changes)):
		frames = SplitIntoFrames(true, ScanChanges{Added: f.table.Entries(), Overflow: f.overflow}, now)
	default:
		for _, c := range f.changes[len(f.changes)-int(missed):] {
			frames = append(frames, SplitIntoFrames(false, c, now)...)
		}
	}
	return frames, f.scanCount, f.updated, !f.closed
}

// OmittedConnCount returns how many connections the latest scan omitted because the table was full.
func (f *Publisher) OmittedConnCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.overflow
}

// TableSnapshot is a snapshot of a connection table.
type TableSnapshot struct {
	Entries  []Entry
	Overflow int             // number of connections omitted because the table was full
	At       cluster.Instant // time of the snapshot; 0 if there is no data yet
}

// State returns a snapshot of the Publisher's connection table.
func (f *Publisher) State() TableSnapshot {
	f.mu.Lock()
	defer f.mu.Unlock()
	return TableSnapshot{Entries: f.table.Entries(), Overflow: f.overflow, At: f.scannedAt}
}

// TableMirror is a copy of another node's connection table, built from its frames. It reflects the
// latest received update. A full snapshot replaces the previous table only when it is complete. A
// Mirror is not safe for concurrent use.
type TableMirror struct {
	table            *Table
	incomingSnapshot *Table // a full snapshot that is still being received
	limit            int
	overflow         int // connections that the sender omitted because its table was full
	localOverflow    int // received connections that did not fit into this mirror
	updatedAt        cluster.Instant
}

// NewMirror returns an empty mirror for up to limit connections.
func NewMirror(limit int) *TableMirror { return &TableMirror{limit: limit, table: NewTable(limit)} }

// Apply applies a frame that was received at the time now.
func (c *TableMirror) Apply(f Frame, now cluster.Instant) {
	if f.StartsSnapshot {
		c.incomingSnapshot, c.localOverflow = NewTable(c.limit), 0
	}
	t := c.table
	if c.incomingSnapshot != nil {
		t = c.incomingSnapshot
	}
	for _, g := range f.Removed {
		t.remove(packConnection(g))
	}
	for _, a := range f.Added {
		if !t.put(packConnection(a.Connection), now.Add(-a.Age)) {
			c.localOverflow++
		}
	}

	c.overflow = f.Overflow
	if f.HasMoreFrames {
		return
	}
	if c.incomingSnapshot != nil {
		c.table, c.incomingSnapshot = c.incomingSnapshot, nil
	}
	c.updatedAt = now
}

// State returns a snapshot of the mirrored table.
func (c *TableMirror) State() TableSnapshot {
	return TableSnapshot{Entries: c.table.Entries(), Overflow: c.overflow + c.localOverflow, At: c.updatedAt}
}
