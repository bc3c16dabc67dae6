package drill

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Schema is the version of the JSON format of Report. Adding a field does not change the version.
const Schema = 1

// Report is the result of a drill. All times are relative to the moment of the fault.
type Report struct {
	Schema   int              `json:"schema"`
	Cluster  string           `json:"cluster"`
	Fault    string           `json:"fault"`
	What     string           `json:"what"`     // description of the fault
	At       string           `json:"at"`       // time of the fault, in RFC 3339 format
	Expected string           `json:"expected"` // expected duration of the write outage
	Took     timeline.Millis  `json:"took_ms"`  // time until full recovery
	From     cluster.NodeName `json:"from,omitempty"`
	To       cluster.NodeName `json:"to,omitempty"` // primary after the drill

	// OnFailedHost is true if the probes ran on the host that the fault isolated from the cluster.
	// The measured outages then differ from the outages that other clients see.
	OnFailedHost bool `json:"on_failed_host,omitempty"`

	Writes  LostWriteCheck `json:"writes"`
	Watched []ProbeResult  `json:"watched"`
	// Clients lists the clients that were connected to the primary. If they are unknown, ClientsWhy
	// gives the reason.
	Clients    []ClientReconnectResult `json:"clients"`
	ClientsWhy string                  `json:"clients_why,omitempty"`
	// Switches are the failovers and switchovers that Baton ran, with their phases.
	Switches []timeline.Switch `json:"switches,omitempty"`
	Advice   []string          `json:"advice,omitempty"`
	// Problems lists everything that has not recovered.
	Problems []string `json:"problems,omitempty"`
}

// The targets of probes.
const (
	targetApplication = "application"
	targetDatabase    = "database"
)

// ProbeResult is the result of monitoring one target.
type ProbeResult struct {
	Target   string          `json:"target"` // application or database
	Name     string          `json:"name"`
	Out      timeline.Millis `json:"out_ms"`     // total duration of all outages
	Longest  timeline.Millis `json:"longest_ms"` // longest gap between successful checks
	Usual    timeline.Millis `json:"usual_ms"`   // longest gap between successful checks before the fault
	Outages  []Outage        `json:"outages"`
	Errors   []ErrorCount    `json:"errors,omitempty"`
	Answered int             `json:"answered"`
}

// Outage is a period without a successful check. Its Open field is true if the outage had not ended
// when the drill ended.
type Outage struct {
	At   timeline.Millis `json:"at_ms"`
	Took timeline.Millis `json:"took_ms"`
	Open bool            `json:"open,omitempty"`
}

// ErrorCount is an error with the number of its occurrences.
type ErrorCount struct {
	Error string `json:"error"`
	Times int    `json:"times"`
}

// ClientReconnectResult is a database account that connects from one host. It may stand for several
// programs.
type ClientReconnectResult struct {
	User   string `json:"user"`
	Host   string `json:"host"`
	Before int    `json:"before"` // connections to the primary before the fault
	After  int    `json:"after"`
	// Back is the time after the fault by which the client had reconnected to the primary. It is
	// nil if the client never lost its connection, or has not reconnected (Missing is true).
	Back    *timeline.Millis `json:"back_ms,omitempty"`
	Missing bool             `json:"missing,omitempty"`
}

// Failed reports whether anything has not recovered, or acknowledged rows are missing.
func (r *Report) Failed() bool {
	return len(r.Problems) > 0 || r.Writes.Lost > 0 || slices.ContainsFunc(r.Watched, func(w ProbeResult) bool {
		return slices.ContainsFunc(w.Outages, func(o Outage) bool { return o.Open })
	})
}

// probeResult returns the result for targetApplication or targetDatabase, if it was monitored.
func (r *Report) probeResult(target string) (ProbeResult, bool) {
	i := slices.IndexFunc(r.Watched, func(w ProbeResult) bool { return w.Target == target })
	if i < 0 {
		return ProbeResult{}, false
	}
	return r.Watched[i], true
}

// serverOutage returns how long no server accepted writes, as the agents recorded it.
func (r *Report) serverOutage() (total timeline.Millis) {
	for _, s := range r.Switches {
		total += s.Took
	}
	return total
}
