// Package timeline records and displays the steps of failovers and switchovers: what happened on
// which node, when, for how long, and why each other candidate was rejected.
//
// It makes no decisions, sends no messages and has no clock of its own: the caller passes one to
// the Recorder. Invariant: the clock readings of two nodes are never compared directly. Every node
// records with its own monotonic clock, and Merge aligns the nodes on the record changes that they
// all observed. Wall-clock times are used only for display.
package timeline

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Schema is the version of the NodePart format that this build writes.
const Schema = 1

// Step names an action that a node performs or waits for during a switch. Any name may be recorded,
// but milestones use only the constants below.
type Step string

// The steps from which milestones are derived.
const (
	StepDetect       Step = "detect"        // from the first sign of failure to this node's verdict
	StepConfirm      Step = "confirm"       // from the verdict until the failover was decided
	StepFence        Step = "fence"         // all actions that stop clients from writing on this node
	StepCloseGate    Step = "close-gate"    // part of fence: close the firewall gate
	StepSockets      Step = "sockets"       // part of fence: destroy the client sockets
	StepReadOnly     Step = "read-only"     // part of fence and handoff: set and verify read_only
	StepDropAddress  Step = "drop-address"  // part of fence: remove the VIPs
	StepKillServer   Step = "kill-server"   // part of fence: kill the server after the fencing SQL timed out
	StepDrain        Step = "drain"         // switchover: wait for open transactions to finish
	StepHoldGate     Step = "hold-gate"     // switchover: make clients wait for the new primary
	StepBlock        Step = "block"         // a replica blocks its connection to the old source
	StepStopReceiver Step = "stop-receiver" // a replica stops its receiver (I/O) thread
	StepPromise      Step = "promise"       // from the start of the election until the promise is published
	StepLossCheck    Step = "loss-check"    // the election checks whether the winner may lack acknowledged writes
	StepFetch        Step = "fetch"         // the candidate fetches missing transactions from another node
	StepApply        Step = "apply"         // apply all received transactions
	StepBackFill     Step = "back-fill"     // async mode: recover transactions from the failed primary's binlog
	StepObstacle     Step = "obstacle"      // kill a session that blocks the promotion
	StepPromote      Step = "promote"       // promote the server to primary
	StepLease        Step = "lease"         // acquire the lease
	StepOpenGate     Step = "open-gate"     // open the gate for clients
	StepWritable     Step = "writable"      // make the server writable
	StepAddress      Step = "address"       // bind and announce the VIPs
	StepLostAddress  Step = "address-lost"  // a VIP was removed from the primary externally
	StepTickle       Step = "tickle"        // reset the client connections of a failed host
	StepMarker       Step = "marker"        // the first transaction of the epoch is acknowledged
	StepVerify       Step = "verify"        // verify that the endpoints point to this node
	StepFollow       Step = "follow"        // a replica starts replicating from the new primary
	StepStall        Step = "stall"         // a writable primary completes no writes
)

// Outcome is the result of a step.
type Outcome string

// The outcomes of a step.
const (
	Open    Outcome = ""        // the step had not ended when the part was written
	OK      Outcome = "ok"      // the step succeeded, or the suspicion was confirmed
	Failed  Outcome = "failed"  // the detail gives the cause
	Cleared Outcome = "cleared" // a suspicion that turned out to be wrong
)

// NodePart is the timeline that one node recorded during one epoch. It is stored under
// history/<epoch>/<node>.
type NodePart struct {
	Schema int              `json:"schema"`
	Node   cluster.NodeName `json:"node"`
	Epoch  cluster.Epoch    `json:"epoch"`
	// Clock identifies the monotonic clock of all times in this part: the host's boot ID. Times are
	// comparable only between parts with the same node and the same Clock.
	Clock string `json:"clock"`
	// Seq increases with every version of this part.
	Seq uint64 `json:"seq"`

	Observations []RecordObservation `json:"sights"`            // sorted by revision
	Beacons      []Beacon            `json:"beacons,omitempty"` // sorted by revision
	Events       []Event             `json:"events,omitempty"`  // in the order in which they started
	Choice       *Choice             `json:"choice,omitempty"`  // set by the node whose swap chose the candidate
	// EarlierBoots holds what this node recorded for the epoch before its host rebooted.
	EarlierBoots []NodePart `json:"before,omitempty"`

	unknown map[string]json.RawMessage
}

// RecordObservation is a record change as one node observed it.
type RecordObservation struct {
	Rev cluster.Revision `json:"rev"`
	At  cluster.Instant  `json:"at"`
	// InitialRead is true if the node read this record at startup. At then does not show when the
	// change happened.
	InitialRead bool `json:"read,omitempty"`
	// WrittenHere is true if this node's swap made the change. Why and Detail are then the reason
	// for this change, while the record holds the reason for the whole switch.
	WrittenHere bool           `json:"mine,omitempty"`
	Why         cluster.Reason `json:"why,omitempty"`
	Detail      string         `json:"detail,omitempty"`

	Record RecordSummary `json:"record"`
}

// RecordSummary holds the fields of a record that the timeline keeps.
type RecordSummary struct {
	Epoch     cluster.Epoch    `json:"epoch"`
	Phase     cluster.Phase    `json:"phase"`
	Primary   cluster.NodeName `json:"primary,omitempty"`
	Candidate cluster.NodeName `json:"candidate,omitempty"`
	Previous  cluster.NodeName `json:"previous,omitempty"`
	Planned   bool             `json:"planned,omitempty"`
	Reason    cluster.Reason   `json:"reason"`
	Detail    string           `json:"detail,omitempty"`
	By        cluster.NodeName `json:"by,omitempty"`
	Request   string           `json:"request,omitempty"`
	Since     string           `json:"since,omitempty"` // wall clock, RFC 3339
}

// SummarizeRecord returns the fields of r that the timeline keeps.
func SummarizeRecord(r cluster.Record) RecordSummary {
	return RecordSummary{
		Epoch: r.Epoch, Phase: r.Phase, Primary: r.Primary, Candidate: r.Candidate, Previous: r.Previous,
		Planned: r.Planned, Reason: r.Reason, Detail: r.Detail, By: r.By, Request: r.Request, Since: r.Since,
	}
}

// Beacon is a store change from just before the epoch that is not a record change but that every
// node watches, such as a lease renewal or a fact. Beacons allow aligning the clock of a
// partitioned node, which observed the record changes much later than the others.
type Beacon struct {
	Rev         cluster.Revision `json:"rev"`
	At          cluster.Instant  `json:"at"`
	WrittenHere bool             `json:"mine,omitempty"` // this node wrote it
}

// Event is one step on one node.
type Event struct {
	Step    Step             `json:"step"`
	Rev     cluster.Revision `json:"rev"`     // revision of the latest record known when the step started
	Phase   cluster.Phase    `json:"phase"`   // phase of that record
	At      cluster.Instant  `json:"at"`      // start time
	Took    time.Duration    `json:"took_ns"` // duration
	Outcome Outcome          `json:"outcome,omitempty"`
	Detail  string           `json:"detail,omitempty"`

	BackFill *BackFill `json:"back_fill,omitempty"`
}

// Choice describes how the candidate of an election was chosen.
type Choice struct {
	Chosen    cluster.NodeName    `json:"chosen"`
	DecidedBy cluster.Reason      `json:"by,omitempty"` // the criterion that decided
	Rejected  []RejectedCandidate `json:"passed,omitempty"`
}

// RejectedCandidate is a node that was not chosen, with the reason.
type RejectedCandidate struct {
	Node   cluster.NodeName `json:"node"`
	Reason cluster.Reason   `json:"reason"`
	Detail string           `json:"detail,omitempty"`
}

type nodePartJSON NodePart

// MarshalJSON encodes the part, including the unknown fields that a newer version wrote.
func (p NodePart) MarshalJSON() ([]byte, error) {
	return cluster.MarshalWithUnknown(nodePartJSON(p), p.unknown)
}

// UnmarshalJSON decodes the part and preserves unknown fields.
func (p *NodePart) UnmarshalJSON(b []byte) error {
	unknown, err := cluster.UnmarshalWithUnknown(b, (*nodePartJSON)(p))
	p.unknown = unknown
	return err
}

// Encode returns the stored form of a part.
func Encode(p NodePart) ([]byte, error) {
	b, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encode the history of epoch %d on %s: %w", p.Epoch, p.Node, err)
	}
	return b, nil
}

// Decode parses a stored part. For a part from a newer version, it returns the fields that it could
// read together with cluster.ErrNewerSchema.
func Decode(b []byte) (NodePart, error) {
	var p NodePart
	if err := json.Unmarshal(b, &p); err != nil {
		return NodePart{}, fmt.Errorf("decode a part of the history: %w", err)
	}
	switch {
	case p.Schema > Schema:
		return p, fmt.Errorf("decode a part of the history: schema %d: %w (this version supports schema %d)",
			p.Schema, cluster.ErrNewerSchema, Schema)
	case p.Schema < 1:
		return NodePart{}, fmt.Errorf("decode a part of the history: invalid schema number %d", p.Schema)
	}
	return p, nil
}

// Millis is a duration that is encoded in JSON as milliseconds, with microsecond precision.
type Millis time.Duration

// Duration returns m as a time.Duration.
func (m Millis) Duration() time.Duration { return time.Duration(m) }

// MarshalJSON writes milliseconds with three decimals.
func (m Millis) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(time.Duration(m).Microseconds())/1000, 'f', 3, 64), nil
}

// UnmarshalJSON parses a number of milliseconds.
func (m *Millis) UnmarshalJSON(b []byte) error {
	ms, err := strconv.ParseFloat(string(b), 64)
	if err != nil {
		return fmt.Errorf("parse %q as milliseconds: %w", b, err)
	}
	*m = Millis(time.Duration(ms * float64(time.Millisecond)).Round(time.Microsecond))
	return nil
}
