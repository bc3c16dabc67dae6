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

// Report is what a drill tells. All times count from when something was broken.
type Report struct {
	Schema   int              `json:"schema"`
	Cluster  string           `json:"cluster"`
	Fault    string           `json:"fault"`
	What     string           `json:"what"`     // that in words
	At       string           `json:"at"`       // wall clock, RFC 3339
	Expected string           `json:"expected"` // for how long nobody would be able to write
	Took     timeline.Millis  `json:"took_ms"`  // until all was as before
	From     cluster.NodeName `json:"from,omitempty"`
	To       cluster.NodeName `json:"to,omitempty"` // the primary now

	Watched []Watched `json:"watched"`
	// Clients are those that were connected to the primary; ClientsWhy says why that is not known.
	Clients    []Client `json:"clients"`
	ClientsWhy string   `json:"clients_why,omitempty"`
	// Switches are what Baton did, phase by phase.
	Switches []timeline.Switch `json:"switches,omitempty"`
	Advice   []string          `json:"advice,omitempty"`
	// Problems are what is not as before.
	Problems []string `json:"problems,omitempty"`
}

// Watched is something that was asked again and again.
type Watched struct {
	Name     string          `json:"name"`
	Out      timeline.Millis `json:"out_ms"`     // all outages together
	Longest  timeline.Millis `json:"longest_ms"` // without an answer
	Usual    timeline.Millis `json:"usual_ms"`   // the same while all was well
	Outages  []Outage        `json:"outages"`
	Errors   []Failed        `json:"errors,omitempty"`
	Answered int             `json:"answered"`
}

// Outage is a time without an answer. An open one had not ended when the drill did.
type Outage struct {
	At   timeline.Millis `json:"at_ms"`
	Took timeline.Millis `json:"took_ms"`
	Open bool            `json:"open,omitempty"`
}

// Failed is an error, and how often it came.
type Failed struct {
	Error string `json:"error"`
	Times int    `json:"times"`
}

// Client is one account from one host.
type Client struct {
	User   string `json:"user"`
	Host   string `json:"host"`
	Before int    `json:"before"` // connections to the primary
	After  int    `json:"after"`
	// Back is when it was connected to the primary again, at the latest; nil: it was never
	// gone, or is Missing.
	Back    *timeline.Millis `json:"back_ms,omitempty"`
	Missing bool             `json:"missing,omitempty"`
}

// Failed reports that something is not as before.
func (r *Report) Failed() bool {
	return len(r.Problems) > 0 || slices.ContainsFunc(r.Watched, func(w Watched) bool {
		return slices.ContainsFunc(w.Outages, func(o Outage) bool { return o.Open })
	})
}

// mostAdvice is how much of the doctor's advice is repeated.
const mostAdvice = 3

// advice is what to set differently, the application's side first.
func advice(r *Report, b api.OutageEstimate) (all []string) {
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
		readOnly = readOnly || slices.ContainsFunc(w.Errors, func(f Failed) bool {
			return f.Error == errReadOnly.Error() || strings.Contains(f.Error, "read-only") || strings.Contains(f.Error, "read only")
		})
	}

	if missing > 0 {
		all = append(all, "Clients that have not come back go on with a dead connection, or connect only when they need one: shorten their time-outs and let their pools test connections.")
	}
	if slowest > 3*max(out, timeline.Millis(shortest)) {
		all = append(all, "Some clients came back much later than the database did: have them connect again at once, without long pauses.")
	}
	if readOnly {
		all = append(all, "A server that takes no writes has answered: have the application drop a connection that gets error 1290 or 1836.")
	}
	for i, a := range b.Advice {
		if i < mostAdvice {
			all = append(all, cmp.Or(a.Text, a.AppliesTo))
		}
	}
	return append(all, "What your application's driver and pool should be set to: `baton advise client`.",
		"All that would shorten an outage: `baton doctor`.")
}
