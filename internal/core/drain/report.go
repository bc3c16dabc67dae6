package drain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// ClientResult counts how a switchover ended the connections of one account from one host.
type ClientResult struct {
	User string `json:"user"`
	Host string `json:"host"`
	// Drained counts the connections that ended between two requests: the client was waiting for its
	// ping, or had been silent for a second outside a statement and a transaction.
	Drained int `json:"drained"`
	// Interrupted counts the transactions, including single statements, that had not ended.
	Interrupted int `json:"interrupted"`
	// PossiblyInterrupted counts the idle connections that ended within a second of their last query.
	// The application may have been working between two queries of one request.
	PossiblyInterrupted int `json:"possibly_interrupted,omitempty"`
	// Unknown counts the connections whose session was not found, as with the PROXY protocol, or was still logging in.
	Unknown int `json:"unknown,omitempty"`
}

func (c *ClientResult) add(other ClientResult) {
	c.Drained += other.Drained
	c.Interrupted += other.Interrupted
	c.PossiblyInterrupted += other.PossiblyInterrupted
	c.Unknown += other.Unknown
}

// Report lists the results by account and host.
type Report []ClientResult

const (
	maxReportRows = 32 // limits the size of the stored history
	otherClients  = "*"
	unknownUser   = "?"
)

// Add counts connections that end in the state that sessions shows.
func (r *Report) Add(conns []Conn, sessions []Session) {
	index := indexSessions(sessions)
	var added Report
	for _, c := range conns {
		switch s, isKnown := index.find(c.Client); {
		case !isKnown, s.IsLoggingIn:
			added = append(added, ClientResult{User: unknownUser, Host: c.Client.Addr().String(), Unknown: 1})
		case s.isBusy():
			added = append(added, ClientResult{User: s.User, Host: s.Host, Interrupted: 1})
		case s.IsInternal:
		case !c.IsHeld && c.IdleAtLeast < longRequest:
			added = append(added, ClientResult{User: s.User, Host: s.Host, PossiblyInterrupted: 1})
		default:
			added = append(added, ClientResult{User: s.User, Host: s.Host, Drained: 1})
		}
	}
	*r = r.Merge(added)
}

// Merge returns the sum of two reports.
func (r Report) Merge(other Report) (sum Report) {
	rows := map[account]int{}
	for _, row := range slices.Concat(r, other) {
		if i, exists := rows[account{row.User, row.Host}]; exists {
			sum[i].add(row)
			continue
		}
		rows[account{row.User, row.Host}] = len(sum)
		sum = append(sum, row)
	}
	return sum
}

// Compact returns the report with the most affected clients first. It merges the rows beyond
// maxReportRows into one, whose user and host are "*".
func (r Report) Compact() Report {
	r = slices.SortedFunc(slices.Values(r), func(a, b ClientResult) int {
		return cmp.Or(b.Interrupted-a.Interrupted, b.PossiblyInterrupted-a.PossiblyInterrupted, b.Drained-a.Drained, cmp.Compare(a.User, b.User), cmp.Compare(a.Host, b.Host))
	})
	if len(r) <= maxReportRows {
		return r
	}
	return append(r[:maxReportRows], r[maxReportRows:].Total())
}

// Total returns the sum of all rows.
func (r Report) Total() ClientResult {
	total := ClientResult{User: otherClients, Host: otherClients}
	for _, row := range r {
		total.add(row)
	}
	return total
}

// String begins with the worst result. It says that nothing was interrupted only if that is certain.
func (r Report) String() string {
	describe := func(noun, verb string, count func(ClientResult) int) string {
		var clients []string
		for _, row := range r {
			if n := count(row); n > 0 {
				clients = append(clients, fmt.Sprintf("%s@%s: %d", row.User, row.Host, n))
			}
		}
		total := count(r.Total())
		if total == 0 {
			return "no " + noun + " " + verb
		}
		if total > 1 {
			noun += "s"
		}
		return fmt.Sprintf("%d %s %s (%s)", total, noun, verb, strings.Join(clients, ", "))
	}
	var parts []string
	total := r.Total()
	if total.Interrupted > 0 || total.PossiblyInterrupted+total.Unknown == 0 {
		parts = append(parts, describe("transaction", "interrupted", func(c ClientResult) int { return c.Interrupted }))
	}
	if total.PossiblyInterrupted > 0 {
		parts = append(parts, describe("connection", "possibly interrupted", func(c ClientResult) int { return c.PossiblyInterrupted }))
	}
	if total.Unknown > 0 {
		parts = append(parts, describe("connection", "in an unknown state", func(c ClientResult) int { return c.Unknown }))
	}
	return strings.Join(append(parts, describe("connection", "drained", func(c ClientResult) int { return c.Drained })), "; ")
}
