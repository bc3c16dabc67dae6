package load

import (
	"slices"
	"sync"
	"time"
)

// An Ack is one write that a server acknowledged. Times are counted from the
// journal's start, on this process's monotonic clock.
type Ack struct {
	ID     uint64        `json:"id"`
	Worker int           `json:"worker"`
	Server uint32        `json:"server"` // server_id of the server that acknowledged the write
	Sent   time.Duration `json:"sent"`   // when the write was sent, in nanoseconds
	Acked  time.Duration `json:"acked"`  // when the acknowledgement arrived, in nanoseconds
}

// A ConnectAttempt is one attempt to connect and log in.
type ConnectAttempt struct {
	Began time.Duration // time since the start of the journal
	Took  time.Duration
	Plain bool // made by a client without a short timeout
	Class ErrorClass
}

// A Failure is a statement that was not acknowledged. Whether it took effect
// is unknown.
type Failure struct {
	At    time.Duration
	Class ErrorClass
}

// An IdleConn is a connection that was opened and never used.
type IdleConn struct {
	Opened time.Duration
	Ended  time.Duration // when the client saw the connection close; 0 if it never did
}

// A Journal records everything that the clients observed.
type Journal struct {
	RunID     uint64    // distinguishes the rows of this run from those of other runs
	Start     time.Time // includes a monotonic clock reading
	Length    time.Duration
	Acks      []Ack
	LocalAcks []Ack // writes of the local writers, which Acks omits
	Connects  []ConnectAttempt
	Failures  []Failure
	IdleConns []IdleConn
}

// recorder collects a journal from many goroutines.
type recorder struct {
	mu       sync.Mutex
	journal  Journal
	ackAdded chan struct{} // closed and replaced after every acknowledgement
}

func newRecorder(run uint64) *recorder {
	return &recorder{journal: Journal{RunID: run, Start: time.Now()}, ackAdded: make(chan struct{})}
}

func (r *recorder) now() time.Duration { return time.Since(r.journal.Start) }

func (r *recorder) recordAck(a Ack) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.journal.Acks = append(r.journal.Acks, a)
	close(r.ackAdded)
	r.ackAdded = make(chan struct{})
}

// update calls add to modify the journal while holding the lock.
func (r *recorder) update(add func(*Journal)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	add(&r.journal)
}

// snapshot returns a copy of the journal, with the acknowledgements in order of arrival. It also
// returns a channel that is closed when the next one arrives.
func (r *recorder) snapshot() (Journal, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.journal
	j.Length = r.now()
	j.Acks = slices.Clone(j.Acks)
	j.LocalAcks = slices.Clone(j.LocalAcks)
	j.Connects = slices.Clone(j.Connects)
	j.Failures = slices.Clone(j.Failures)
	j.IdleConns = slices.Clone(j.IdleConns)
	return j, r.ackAdded
}

// acksFrom returns the acknowledgements starting at the given index, and a channel that is closed
// when the next one arrives.
func (r *recorder) acksFrom(from int) ([]Ack, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.journal.Acks[min(from, len(r.journal.Acks)):]), r.ackAdded
}
