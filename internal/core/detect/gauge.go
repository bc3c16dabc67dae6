package detect

import (
	"fmt"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Threshold defines the limit of a resource check, and how long it must be exceeded to count as a
// breach.
type Threshold struct {
	Name         string  // the name of the check
	Description  string  // unit and meaning, for operators: "% of the connections are in use"
	Limit        float64 // 0 disables the check
	IsLowerBound bool    // values below the limit are a breach
	For          time.Duration
}

// isBreachedBy reports whether v is beyond the limit.
func (t Threshold) isBreachedBy(v float64) bool {
	if t.IsLowerBound {
		return v < t.Limit
	}
	return v > t.Limit
}

// isClearedBy reports whether v is at least 10 % on the good side of the limit, so that a breach
// may end. Values in between do not change the state.
func (t Threshold) isClearedBy(v float64) bool {
	margin := t.Limit / 10
	if t.IsLowerBound {
		return v >= t.Limit+margin
	}
	return v <= t.Limit-margin
}

// ThresholdTracker evaluates repeated measurements against a Threshold. It is a value type: Observe returns
// the updated gauge. The zero value is ready to use.
type ThresholdTracker struct {
	breachedSince  cluster.Instant // since when the limit is exceeded; 0 if it is not
	recoveredSince cluster.Instant // since when the value is good again during a breach; 0 if it is not
	breached       bool
	detail         string
}

// Observe records a value measured at now. A breach starts when the value has exceeded the limit
// continuously for t.Duration. It ends when the value has been good for a quarter of that time.
func (g ThresholdTracker) Observe(v float64, now cluster.Instant, t Threshold) ThresholdTracker {
	switch {
	case t.Limit == 0:
		return ThresholdTracker{}
	case !t.isBreachedBy(v):
		g.breachedSince = 0
	case g.breachedSince == 0:
		g.breachedSince = now
	}

	if g.breachedSince != 0 && now.Sub(g.breachedSince) >= t.For && !g.breached {
		side := "above"
		if t.IsLowerBound {
			side = "below"
		}
		g.breached = true
		g.detail = fmt.Sprintf("%s: %s%s, %s %s for %s", t.Name, formatNumber(v), t.Description, side, formatNumber(t.Limit), t.For)
	}

	switch {
	case !g.breached, !t.isClearedBy(v):
		g.recoveredSince = 0
	case g.recoveredSince == 0:
		g.recoveredSince = now
	}

	if g.recoveredSince != 0 && now.Sub(g.recoveredSince) >= t.For/4 {
		return ThresholdTracker{}
	}
	return g
}

// Breach returns the current breach, or nil if there is no breach. Its text stays the same while
// the breach lasts.
func (g ThresholdTracker) Breach(t Threshold) *cluster.CheckBreach {
	if !g.breached {
		return nil
	}
	return &cluster.CheckBreach{Check: t.Name, Detail: g.detail}
}

func formatNumber(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
