package api

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// lagOf returns a node's replication lag as the agent measured it. In a service cluster it returns
// the zero value.
func (s Snapshot) lagOf(n cluster.NodeName) cluster.Lag {
	if s.World == nil || s.Settings.Service {
		return cluster.Lag{}
	}
	return s.World.Lags[n]
}

// FormatLag formats a replication lag without spaces, such as 0s or 12.3s. If atLeast is true, the
// lag is a lower bound and is formatted like >1m5s.
func FormatLag(lag time.Duration, atLeast bool) string {
	unit := 100 * time.Millisecond
	switch {
	case lag < time.Second:
		unit = time.Millisecond
	case lag >= time.Minute:
		unit = time.Second
	}
	if atLeast {
		return ">" + lag.Truncate(unit).String()
	}
	return lag.Round(unit).String()
}

func (r *NodeStatus) setLag(lag cluster.Lag) {
	if lag.Known {
		r.Behind, r.Lag, r.LagAtLeast = &lag.Transactions, new(timeline.Millis(lag.Time)), lag.LowerBound
	}
}

// LagText returns the node's replication lag as text, or "" if it is unknown.
func (r NodeStatus) LagText() string {
	if r.Lag == nil {
		return ""
	}
	return FormatLag(r.Lag.Duration(), r.LagAtLeast)
}

// CanLag reports whether the node is a data node other than the primary. For such a node, a missing
// lag value means that the lag is unknown.
func (r NodeStatus) CanLag() bool {
	return r.Role == cluster.DataRole && r.RuntimeRole != RolePrimary && r.RuntimeRole != RolePromoting
}
