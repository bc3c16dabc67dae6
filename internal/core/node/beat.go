package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
)

// seldom is how many beats may pass until a fact is written into the store once more although nothing in it has
// changed, if all others hear this node directly. Every such write costs an fsync on each of the store's hosts.
const seldom = 60

// Beat is what an agent tells the others directly at every beat: that it lives, and what changes in its
// fact all the time.
type Beat struct {
	Agent string `json:"agent"`
	Count uint64 `json:"count"` // grows with every beat
	Fact  uint64 `json:"fact"`  // the number of the fact that it wrote last: the rest of it is still so
	View  uint64 `json:"view"`  // and of its view
	Wall  int64  `json:"wall,omitempty"`

	Executed gtid.Set `json:"executed,omitzero"`
	Received gtid.Set `json:"received,omitzero"`
	Reading  uint64   `json:"reading,omitempty"`
	Waiting  int      `json:"waiting,omitempty"`
	Progress string   `json:"progress,omitempty"`

	Backlog cluster.Backlog `json:"backlog,omitzero"`

	// ReadingAge is how old the positions were when the beat was sent; 0 from earlier versions.
	ReadingAge time.Duration   `json:"reading_age,omitempty"`
	readAt     cluster.Instant // by the sender's clock
	arrivedAt  cluster.Instant // by the receiver's
	// Lags are the lags above 0 that the sender has measured, for agents that started too recently to do so.
	Lags map[cluster.NodeName]time.Duration `json:"lags,omitempty"`

	// StoreSilent is true while the store does not answer this node, which its fact cannot report.
	StoreSilent bool `json:"store_silent,omitempty"`
}

// SentAt returns the beat as it is sent at now.
func (b Beat) SentAt(now cluster.Instant) Beat {
	if b.readAt != 0 {
		b.ReadingAge = max(now.Sub(b.readAt), 1)
	}
	return b
}

// beat is what this node tells now, by a look that found it as f.
func (n *Node) beat(f cluster.Fact) Beat {
	n.links.beats++
	s := f.Server
	return Beat{Agent: n.Agent, Count: n.links.beats, Fact: n.published.Seq, View: n.viewSeq, Wall: f.WallTime,
		readAt: n.readAt, Lags: n.sharedLags,
		Executed: s.Executed, Received: s.Replica.Received, Reading: s.ReadCount, Waiting: s.SemiSyncSource.Waiting, Progress: f.Progress,
		Backlog: s.Replica.Backlog}
}

// SawBeat takes in another node's beat. It says something only of the very fact and view that were read last.
func (n *Node) SawBeat(from cluster.NodeName, beat Beat, now cluster.Instant) {
	b := &n.Board
	if before := n.links.told[from]; before.Agent == beat.Agent && beat.Count <= before.Count {
		return // it was under way for longer
	}
	if seen, known := b.Facts[from]; known && seen.Value.Agent == beat.Agent && seen.Value.Seq == beat.Fact {
		f := seen.Value
		f.WallTime, f.Progress = beat.Wall, beat.Progress
		f.Server.Executed, f.Server.Replica.Received = beat.Executed, beat.Received
		f.Server.ReadCount, f.Server.SemiSyncSource.Waiting = beat.Reading, beat.Waiting
		f.Server.Replica.Backlog = beat.Backlog
		b.renew(from, f, seen.Rev, now)
	}
	if seen, known := b.Views[from]; known && seen.Value.Agent == beat.Agent && seen.Value.Seq == beat.View {
		b.Views[from] = decide.Observed[cluster.View]{Value: seen.Value, Rev: seen.Rev, At: now}
	}
	if n.links.told == nil {
		n.links.told = map[cluster.NodeName]Beat{}
	}
	beat.arrivedAt = now
	n.links.told[from] = beat
}
