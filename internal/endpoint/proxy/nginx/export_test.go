package nginx

import "github.com/baton-db/baton/internal/core/cluster"

// SetClock replaces the clock that the endpoint uses for probe backoff.
func (e *Endpoint) SetClock(now func() cluster.Instant) { e.now = now }
