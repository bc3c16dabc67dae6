package drill

import (
	"cmp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Schema is the version of the Report document. New fields do not change it.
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

	Watched []ProbeResult `json:"watched"`
	// Clients lists the clients that were connected to the primary. If they are unknown, ClientsWhy
	// gives the reason.
	Clients    []Client `json:"clients"`
	ClientsWhy string   `json:"clients_why,omitempty"`
	// Switches are the failovers and switchovers that Baton ran, with their phases.
	Switches []timeline.Switch `json:"switches,omitempty"`
	Advice   []string          `json:"advice,omitempty"`
	// Problems lists everything that has not recovered.
	Problems []string `json:"problems,omitempty"`
}

// ProbeResult is the result of monitoring one target.
type ProbeResult struct {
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

// Client is a database account that connects from one host.
type Client struct {
	User   string `json:"user"`
	Host   string `json:"host"`
	Before int    `json:"before"` // connections to the primary before the fault
	After  int    `json:"after"`
	// Back is the time by which the client had reconnected to the primary. It is nil if the client
	// never lost its connection or is Missing.
	Back    *timeline.Millis `json:"back_ms,omitempty"`
	Missing bool             `json:"missing,omitempty"`
}

// Failed reports whether anything has not recovered.
func (r *Report) Failed() bool {
	return len(r.Problems) > 0 || slices.ContainsFunc(r.Watched, func(w ProbeResult) bool {
		return slices.ContainsFunc(w.Outages, func(o Outage) bool { return o.Open })
	})
}

// maxDoctorAdvice is how many recommendations from `baton doctor` the report includes.
const maxDoctorAdvice = 3

// buildAdvice returns the recommended changes, those for the application first.
func buildAdvice(r *Report, b api.OutageEstimate) (all []string) {
	missing := 0
	var slowest timeline.Millis
	for _, c := range r.Clients {
		if c.Missing {
			missing++
		}
		if c.Back != nil {
			slowest = max(slowest, *c.Back)
		}
	}
	var out timeline.Millis
	readOnly := false
	for _, w := range r.Watched {
		out = max(out, w.Out)
		readOnly = readOnly || slices.ContainsFunc(w.Errors, func(f ErrorCount) bool {
			return f.Error == errReadOnly.Error() || strings.Contains(f.Error, "read-only") || strings.Contains(f.Error, "read only")
		})
	}

	if missing > 0 {
		all = append(all, "Clients that have not come back are either stuck on a dead connection or connect only on demand: shorten their timeouts and let their pools validate connections.")
	}
	if slowest > 3*max(out, timeline.Millis(minOutage)) {
		all = append(all, "Some clients reconnected much later than the database recovered: make them reconnect immediately, without long delays.")
	}
	if readOnly {
		all = append(all, "A read-only server responded: make the application close a connection that gets error 1290 or 1836.")
	}
	for i, a := range b.Advice {
		if i < maxDoctorAdvice {
			all = append(all, cmp.Or(a.Text, a.AppliesTo))
		}
	}
	return append(all, "For the recommended driver and pool settings, run `baton advise client`.",
		"For all ways to shorten an outage, run `baton doctor`.")
}
