package reconcile

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

const (
	// The delay before a refused replica connects again doubles from minRefusalDelay to
	// maxRefusalDelay. The first retries are quick, because a new source may only be behind.
	minRefusalDelay = 50 * time.Millisecond
	maxRefusalDelay = 30 * time.Second
	// persistentRefusalDelay is the delay from which the refusal is not expected to end by itself.
	persistentRefusalDelay = time.Second
	// acceptedAfter is how long a replica that receives no transaction must stay connected to count
	// as accepted. A source refuses only after the replica has logged in.
	acceptedAfter = 3 * time.Second
)

// SourceRefusalTracker remembers that the source refuses to send its binary log to this replica
// (error 1236). The server forgets the error at each new attempt.
type SourceRefusalTracker struct {
	// Error is the server's message for the first refusal. It is empty if the replica is not refused.
	Error string

	source         cluster.NodeName
	epoch          cluster.Epoch
	position       gtid.Set
	delay          time.Duration
	retryAt        cluster.Instant // 0 while the result of an attempt is unknown
	disconnectedAt cluster.Instant // when the replica was last seen without a connection
}

// Update returns the tracker's state after one more tick.
func (t SourceRefusalTracker) Update(in Input) SourceRefusalTracker {
	rep := in.LocalFact.Server.Replica
	j := in.Record.RejoinOf(in.Self)
	if t.Error == "" && !rep.Refused || rep.Source == "" || !in.Settings.IsValidSource(in.Self, rep.Source, in.Record.Primary) ||
		in.LocalFact.HoldReason != "" || j != nil && !j.IsLocalWorkFinished(in.LocalFact) {
		return SourceRefusalTracker{}
	}
	position := in.LocalFact.Server.Transactions().WithoutWildcardRanges()
	isAccepted := rep.Receiver && in.Now.Sub(t.disconnectedAt) >= acceptedAfter
	if isAccepted || t.source != rep.Source || t.epoch != in.Record.Epoch || !t.position.Equal(position) {
		t = SourceRefusalTracker{source: rep.Source, epoch: in.Record.Epoch, position: position}
	}
	if !rep.Receiver {
		t.disconnectedAt = in.Now
	}
	if rep.Refused && t.retryAt == 0 {
		t.Error = cmp.Or(t.Error, rep.Error)
		t.delay = min(max(2*t.delay, minRefusalDelay), maxRefusalDelay)
		t.retryAt = in.Now.Add(t.delay)
	}
	return t
}

// AfterAttempt returns the tracker's state after the agent has started replication again.
func (t SourceRefusalTracker) AfterAttempt() SourceRefusalTracker {
	t.retryAt = 0
	return t
}

// IsPersistent reports whether the source has refused several attempts in a row.
func (t SourceRefusalTracker) IsPersistent() bool { return t.delay >= persistentRefusalDelay }

// planRefusalBackoff reports whether this replica must wait before it connects to source again, and
// if so sets the plan's wake-up time.
func planRefusalBackoff(in Input, source cluster.NodeName, plan *Plan) bool {
	t := in.SourceRefusal
	if t.source != source || in.Now >= t.retryAt {
		return false
	}
	plan.WaitReason = cluster.DescribeSourceRefusal(source)
	plan.wakeNoLaterThan(t.retryAt)
	return true
}
