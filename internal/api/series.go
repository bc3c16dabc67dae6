package api

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// A node takes one sample per SampleInterval, and keeps the samples for SeriesLength.
const (
	SampleInterval = 10 * time.Second
	SeriesLength   = time.Hour
)

// maxSeriesMarks is the maximum number of primary changes in a Series. It limits memory use if the
// primary changes constantly.
const maxSeriesMarks = 360

// Series is the response of GET /v1/series: the load of the cluster in the last hour.
type Series struct {
	At              time.Time    `json:"at"` // The time of the agent's latest snapshot.
	IntervalSeconds int          `json:"interval_s"`
	Samples         []Sample     `json:"samples"`  // oldest first
	Switches        []SeriesMark `json:"switches"` // oldest first
}

// Sample is the load of the cluster at one time. A value that was not known is absent.
type Sample struct {
	At time.Time `json:"at"`
	// WriteRate is the number of transactions per second that the primary has committed since the
	// previous sample. It includes Baton's write probe.
	WriteRate *float64 `json:"write_rate,omitempty"`
	// Connections is the number of client connections to the primary's server or service.
	Connections *int `json:"connections,omitempty"`
	// LagSeconds has the replication lag of each replica.
	LagSeconds map[cluster.NodeName]float64 `json:"lag_s,omitempty"`
}

// SeriesMark marks a failover or switchover in a Series.
type SeriesMark struct {
	At      time.Time        `json:"at"`
	Epoch   cluster.Epoch    `json:"epoch"`
	From    cluster.NodeName `json:"from"`
	To      cluster.NodeName `json:"to"`
	Planned bool             `json:"planned,omitempty"` // True for a switchover.
}

// SeriesRecorder builds a Series (the cluster's load over time) from an agent's snapshots, without
// querying a database server. The zero value is ready to use. It is not safe for concurrent use.
type SeriesRecorder struct {
	// now and the times of all samples and marks follow the monotonic clock. A jump of the wall
	// clock therefore neither reorders nor expires them. wall is the wall clock time that
	// corresponds to now.
	now, wall time.Time
	samples   []Sample
	marks     []SeriesMark

	primary    cluster.NodeName // the last primary that the cluster record has named
	position   gtid.Set         // the primary's last known GTID set in a sample
	positionAt time.Time
}

// Observe takes a sample if one is due, and notes a change of the primary.
func (r *SeriesRecorder) Observe(s Snapshot) {
	r.now, r.wall = time.Unix(0, int64(s.WorldAt)), s.Wall
	if p := s.Record.Primary; p != "" && p != r.primary {
		if r.primary != "" {
			r.marks = append(r.marks, SeriesMark{At: r.now, Epoch: s.Record.Epoch, From: r.primary, To: p, Planned: s.Record.Planned})
			r.dropExpired()
		}
		r.primary = p
	}
	if n := len(r.samples); n == 0 || r.now.Sub(r.samples[n-1].At) >= SampleInterval {
		r.samples = append(r.samples, r.takeSample(s))
		r.dropExpired()
	}
}

func (r *SeriesRecorder) takeSample(s Snapshot) Sample {
	sample := Sample{At: r.now, LagSeconds: map[cluster.NodeName]float64{}}
	isCurrent := func(n cluster.NodeName) bool {
		f := s.Facts[n]
		return f.Age <= agentTimeout(s.Settings) && f.Value.Server.State == cluster.ServerUp
	}
	primary := s.Record.Primary
	if primary == "" && s.ObservePlan != nil {
		primary = s.ObservePlan.Primary
	}
	if !isCurrent(primary) {
		return sample
	}
	for _, n := range s.Settings.DataNodesExcept(primary) {
		if lag := s.lagOf(n); lag.Known && isCurrent(n) {
			sample.LagSeconds[n] = lag.Time.Round(time.Millisecond).Seconds()
		}
	}
	f := s.Facts[primary]
	sample.Connections = f.Value.Connections
	if position, at := f.Value.Server.Executed, r.now.Add(-f.Age); !position.IsZero() && at.After(r.positionAt) {
		if !r.position.IsZero() {
			sample.WriteRate = new(float64(position.CountMissingFrom(r.position)) / at.Sub(r.positionAt).Seconds())
		}
		r.position, r.positionAt = position, at
	}
	return sample
}

func (r *SeriesRecorder) dropExpired() {
	r.samples = slices.DeleteFunc(r.samples, func(s Sample) bool { return r.now.Sub(s.At) >= SeriesLength })
	r.marks = slices.DeleteFunc(r.marks, func(m SeriesMark) bool { return r.now.Sub(m.At) >= SeriesLength })
	r.marks = r.marks[max(0, len(r.marks)-maxSeriesMarks):]
}

// Series returns a copy of the recorded series, with times on the wall clock.
func (r *SeriesRecorder) Series() Series {
	recorded := Series{At: r.now, IntervalSeconds: int(SampleInterval / time.Second), Samples: r.samples, Switches: r.marks}
	return recorded.shiftedTo(r.wall.UTC())
}

// Prepend fills the gap in the series after a restart of the agent. other is the current series of
// another node. Prepend copies the entries that are older than this node's first sample.
func (r *SeriesRecorder) Prepend(other Series) {
	if len(r.samples) == 0 {
		return
	}
	first := r.samples[0].At
	other = other.shiftedTo(r.now)
	r.samples = append(slices.DeleteFunc(other.Samples, func(s Sample) bool { return first.Sub(s.At) < SampleInterval/2 }), r.samples...)
	r.marks = append(slices.DeleteFunc(other.Switches, func(m SeriesMark) bool {
		return !m.At.Before(first) || slices.ContainsFunc(r.marks, func(own SeriesMark) bool { return own.Epoch == m.Epoch })
	}), r.marks...)
	r.dropExpired()
}

// shiftedTo returns a copy of the series that ends at the given time.
func (s Series) shiftedTo(end time.Time) Series {
	shifted := Series{At: end, IntervalSeconds: s.IntervalSeconds, Samples: []Sample{}, Switches: []SeriesMark{}}
	for _, sample := range s.Samples {
		sample.At, sample.LagSeconds = end.Add(sample.At.Sub(s.At)), maps.Clone(sample.LagSeconds)
		shifted.Samples = append(shifted.Samples, sample)
	}
	for _, m := range s.Switches {
		m.At = end.Add(m.At.Sub(s.At))
		shifted.Switches = append(shifted.Switches, m)
	}
	return shifted
}
