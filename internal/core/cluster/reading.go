package cluster

// Reading is the status of a server that its agent can query. A ServerFact may instead repeat the last
// known status, so code that grants something because of the server's state takes a Reading.
//
// Only ServerFact.Reading creates one. The zero value is an unknown status: it is neither up nor read-only,
// has no transactions, and does not replicate.
type Reading struct{ readStatus }

// readStatus makes the embedded field unexported, so that no other package can assign a ServerFact to it.
type readStatus = ServerFact

// Reading returns the status, or the zero value if it is only the last known one.
func (s ServerFact) Reading() Reading {
	if !s.IsReadable() {
		return Reading{}
	}
	return Reading{s}
}

// Fact returns the status for code that also accepts a last known one.
func (r Reading) Fact() ServerFact { return r.readStatus }
