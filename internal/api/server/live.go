package server

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

const (
	maxEvents          = 512
	maxTrackedRequests = 128
)

// LiveState holds the newest snapshot, the latest events and the state of requests. The agent calls
// Publish after every change; the other methods are for readers. The zero value is ready to use.
type LiveState struct {
	// Now reads the clock of Snapshot.WorldAt. If it is nil, snapshots do not become outdated.
	Now func() cluster.Instant

	mu           sync.Mutex
	hasSnapshot  bool
	current      api.Snapshot
	series       api.SeriesRecorder
	events       []api.Event
	seq          uint64
	eventSignal  chan struct{} // This channel is closed at the next event. It is nil while no reader waits.
	requests     map[string]*trackedRequest
	requestOrder []string // The request IDs, in order of arrival.
}

// trackedRequest is a request's state plus the data needed to determine its result.
type trackedRequest struct {
	api.RequestState
	request     cluster.Request
	seenInStore bool             // this node has seen the request in the store
	seenRev     cluster.Revision // The revision of the cluster record when the request was last seen.
}

// Publish makes s the newest snapshot. It never waits for a reader.
func (l *LiveState) Publish(s api.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, had := l.current, l.hasSnapshot
	l.current, l.hasSnapshot = s, true
	l.series.Observe(s)
	var events []api.Event
	if had {
		events = eventsBetweenSnapshots(before, s)
	}
	l.appendEvents(s.Wall, append(events, l.updateRequests(s)...))
}

func (l *LiveState) appendEvents(at time.Time, events []api.Event) {
	if len(events) == 0 {
		return
	}
	for _, e := range events {
		l.seq++
		e.Seq, e.At = l.seq, at.UTC().Format(time.RFC3339Nano)
		l.events = append(l.events, e)
	}
	if n := len(l.events) - maxEvents; n > 0 {
		l.events = slices.Delete(l.events, 0, n)
	}
	if l.eventSignal != nil {
		close(l.eventSignal)
		l.eventSignal = nil
	}
}

// Snapshot returns the newest snapshot, or false if none has been published.
func (l *LiveState) Snapshot() (api.Snapshot, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.current
	if l.hasSnapshot && l.Now != nil {
		if age := l.Now().Sub(s.WorldAt); age > api.MaxSnapshotAge(s.Settings) {
			s.OutdatedBy = age
		}
	}
	return s, l.hasSnapshot
}

// LoadSeries returns time series of the cluster's load in the last hour.
func (l *LiveState) LoadSeries() api.Series {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.series.Series()
}

// PrependSeries extends this node's load time series with the older samples from another node's
// series.
func (l *LiveState) PrependSeries(other api.Series) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.series.Prepend(other)
}

// EventsSince returns the events after the given sequence number, and a channel that is closed when
// more events arrive. If the number is higher than any that this agent has issued (the agent has
// restarted), EventsSince returns all events. Dropped events appear as a gap in Seq.
func (l *LiveState) EventsSince(after uint64) ([]api.Event, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if after > l.seq {
		after = 0
	}
	i, _ := slices.BinarySearchFunc(l.events, after+1, func(e api.Event, seq uint64) int { return cmp.Compare(e.Seq, seq) })
	if l.eventSignal == nil {
		l.eventSignal = make(chan struct{})
	}
	return slices.Clone(l.events[i:]), l.eventSignal
}

// eventsBetweenSnapshots returns the events for the changes from snapshot a to snapshot b.
func eventsBetweenSnapshots(a, b api.Snapshot) []api.Event {
	var events []api.Event
	if b.Rev != a.Rev {
		events = append(events, api.Event{Kind: api.RecordChanged, Record: new(timeline.SummarizeClusterRecord(b.Record)), Paused: b.Record.Paused != nil})
	}
	if b.Verdict.Reason != a.Verdict.Reason {
		events = append(events, api.Event{Kind: api.VerdictChanged, Verdict: new(b.Verdict)})
	}
	for _, n := range slices.Sorted(maps.Keys(b.Facts)) {
		was, is := reportableConditions(a, n), reportableConditions(b, n)
		events = append(events, conditionEvents(api.ConditionBegan, n, is, was)...)
		events = append(events, conditionEvents(api.ConditionEnded, n, was, is)...)
	}
	return events
}

// reportableConditions returns the conditions of a node that should be reported as events. It
// returns none for a node in maintenance. A condition that outlasts the maintenance is therefore
// reported as beginning when the maintenance ends.
func reportableConditions(s api.Snapshot, n cluster.NodeName) []cluster.Condition {
	if s.Record.MaintenanceOf(n) != nil {
		return nil
	}
	return s.Facts[n].Value.Conditions
}

// conditionEvents returns an event for each condition that is in current but not in excluded.
func conditionEvents(kind api.EventKind, n cluster.NodeName, current, excluded []cluster.Condition) []api.Event {
	var events []api.Event
	for _, c := range current {
		if !slices.ContainsFunc(excluded, func(o cluster.Condition) bool { return o.Reason == c.Reason }) {
			events = append(events, api.Event{Kind: kind, Node: n, Condition: &c})
		}
	}
	return events
}
