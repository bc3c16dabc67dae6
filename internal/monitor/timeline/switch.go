package timeline

import (
	"cmp"
	"maps"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Kind is the type of a switch.
type Kind string

// The kinds of switches.
const (
	Bootstrap  Kind = "bootstrap"   // the cluster's first record
	Switchover Kind = "switchover"  // planned; the candidate became primary
	RolledBack Kind = "rolled-back" // planned, but the old primary continues to serve
	Failover   Kind = "failover"    // unplanned
)

// Switch is one change of primary (a failover or switchover), merged from the timelines of all
// nodes. It may span several epochs: a switchover takes two, and each failed candidate adds one.
//
// All its times are relative to the first record change, when the cluster left the steady phase.
// Events that led to the switch have negative times.
type Switch struct {
	Schema int           `json:"schema"`
	First  cluster.Epoch `json:"first_epoch"`
	Epoch  cluster.Epoch `json:"epoch"` // the last epoch, in which the new primary serves
	Kind   Kind          `json:"kind"`
	// Ended is true if the record became steady again. Otherwise the switch is still in progress,
	// or the part that records its end is missing.
	Ended bool `json:"ended"`

	From   cluster.NodeName `json:"from,omitempty"`
	To     cluster.NodeName `json:"to,omitempty"`
	Reason cluster.Reason   `json:"reason"`
	Detail string           `json:"detail,omitempty"`
	At     string           `json:"at,omitempty"` // wall clock of the first record change, RFC 3339

	// Began is the time of the first sign of a problem. It is zero or negative.
	Began Millis `json:"began_ms"`
	// Serving is when the new primary was ready for clients: it had the lease, an open gate, a
	// writable server and the VIPs. It is nil if unknown.
	Serving *Millis `json:"serving_ms,omitempty"`
	// Stopped is the last time at which the old primary is known to have accepted writes. Writing
	// is when the first write completed on the new primary. Stalls are the periods soon after that
	// in which no write completed.
	Stopped *Millis `json:"stopped_ms,omitempty"`
	Writing *Millis `json:"writing_ms,omitempty"`
	Stalls  []Stall `json:"stalls,omitempty"`
	// Took is the duration of the write outage: from Stopped to Writing (or to the last recorded
	// event), plus the stalls.
	Took Millis `json:"took_ms"`

	Choice     *Choice          `json:"choice,omitempty"`
	BackFill   *BackFill        `json:"back_fill,omitempty"`
	Changes    []Change         `json:"changes"`
	Milestones []Milestone      `json:"milestones"`
	Spans      []Span           `json:"spans"`
	Nodes      []ClockAlignment `json:"nodes"`
}

// Change is one change of the record.
type Change struct {
	Rev cluster.Revision `json:"rev"`
	RecordSummary
	// Why and Evidence explain this change. The record's Reason and Detail explain the whole
	// switch.
	Why      cluster.Reason `json:"why,omitempty"`
	Evidence string         `json:"evidence,omitempty"`
	At       Millis         `json:"at_ms"`
	// TimeUnknown is true if no node's part shows how long after the previous change this one
	// happened.
	TimeUnknown bool `json:"guessed,omitempty"`
}

// Span is one step of one node, on the common time scale of the switch.
type Span struct {
	Node    cluster.NodeName `json:"node"`
	Step    Step             `json:"step"`
	Epoch   cluster.Epoch    `json:"epoch"`
	Phase   cluster.Phase    `json:"phase"` // the phase that the node knew when the step started
	Start   Millis           `json:"start_ms"`
	Took    Millis           `json:"took_ms"`
	Outcome Outcome          `json:"outcome,omitempty"`
	Detail  string           `json:"detail,omitempty"`

	BackFill *BackFill `json:"back_fill,omitempty"`
}

// End returns the time at which the span ended.
func (s Span) End() Millis { return s.Start + s.Took }

// ClockAlignment describes how accurately one node's clock was aligned to the common time scale.
type ClockAlignment struct {
	Node cluster.NodeName `json:"node"`
	// Accuracy is the maximum error of the node's span times, in either direction.
	Accuracy Millis `json:"within_ms"`
	// Late is the median delay with which this node observed record changes.
	Late Millis `json:"late_ms"`
	// CutOff is true if even the node's fastest observation was late, which indicates a network
	// partition.
	CutOff bool `json:"cut_off,omitempty"`
	// Unaligned is true if this node shares no observation with any other node. Its spans are then
	// omitted.
	Unaligned bool `json:"unplaced,omitempty"`
}

// GroupSwitches groups the parts of a cluster's history into switches, oldest first. It drops
// epochs that have events but no record change.
func GroupSwitches(parts []NodePart) []Switch {
	byEpoch := map[cluster.Epoch][]NodePart{}
	for _, p := range parts {
		byEpoch[p.Epoch] = append(byEpoch[p.Epoch], p)
	}
	epochs := slices.Sorted(maps.Keys(byEpoch))
	var switches []Switch
	var group []NodePart
	flush := func() {
		if s, ok := Merge(group); ok {
			switches = append(switches, s)
		}
		group = nil
	}

	for i, e := range epochs {
		if i > 0 && e != epochs[i-1]+1 {
			flush() // the epochs in between are missing
		}
		group = append(group, byEpoch[e]...)
		if slices.ContainsFunc(byEpoch[e], reachesSteady) {
			flush()
		}
	}

	flush()
	return switches
}

// Find returns the switch that an epoch belongs to.
func Find(switches []Switch, epoch cluster.Epoch) (Switch, bool) {
	i := slices.IndexFunc(switches, func(s Switch) bool { return s.First <= epoch && epoch <= s.Epoch })
	if i < 0 {
		return Switch{}, false
	}
	return switches[i], true
}

func reachesSteady(p NodePart) bool {
	return slices.ContainsFunc(p.Observations, func(s RecordObservation) bool { return s.Record.Phase == cluster.PhaseSteady })
}

// summarizeChanges derives the kind, reason, and old and new primary of the switch from its record
// changes.
func (s *Switch) summarizeChanges() {
	first, last := s.Changes[0], s.Changes[len(s.Changes)-1]
	steady := last
	s.First, s.Epoch = first.Epoch, last.Epoch
	s.At, s.Reason, s.Detail = first.Since, first.Reason, first.Detail
	s.From = cmp.Or(first.Previous, first.Primary)
	s.Kind = Failover
	switch first.Phase {
	case cluster.PhaseHandoff:
		s.Kind, s.From = Switchover, first.Primary
	case cluster.PhaseSteady:
		s.From = first.Previous
		if first.Planned {
			s.Kind = Switchover
		}
	}

	if first.Reason == cluster.Bootstrapped || first.Phase == cluster.PhaseSteady && first.Epoch <= 1 {
		s.Kind, s.From = Bootstrap, first.Previous
	}
	forced := false
	for _, c := range s.Changes {
		if c.Primary != "" && c.Phase != cluster.PhaseHandoff {
			s.To = c.Primary
		}
		forced = forced || c.Phase == cluster.PhaseFencing || c.Phase == cluster.PhaseElecting
		if c.Phase == cluster.PhaseSteady {
			s.Ended, steady = true, c
			break
		}
	}

	for _, sp := range s.Spans {
		if sp.BackFill != nil && sp.Node == s.To {
			s.BackFill = sp.BackFill
		}
	}

	switch {
	case s.Kind != Switchover:
	case forced:
		s.Kind = Failover // the primary failed during the handoff
	case s.Ended && s.To == s.From:
		s.Kind = RolledBack
		s.Reason, s.Detail = steady.Reason, steady.Detail
	}
}
