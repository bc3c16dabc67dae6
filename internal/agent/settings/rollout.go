package settings

import (
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
)

const (
	// rolloutNodeTimeout is how long a node may be unresponsive before the nodes that restart after
	// it stop waiting for it.
	rolloutNodeTimeout = 10 * time.Second
	// restartTurnTimeout is how long the other nodes wait for a node that responds but does not
	// apply the new settings.
	restartTurnTimeout = time.Minute
)

// isTurnToRestart reports whether this node's agent may restart for new settings. The nodes restart
// one at a time in name order, with the primary last. A node that is down or makes no progress is
// skipped.
func isTurnToRestart(local *node.Node, next config.Shared, since, now cluster.Instant) bool {
	sortKey := func(n cluster.NodeName) string {
		if n == local.Cache.Record.Primary {
			return "~" + string(n) // "~" sorts the primary after all other nodes
		}
		return string(n)
	}
	timeout := restartTurnTimeout
	for _, n := range local.Settings.Nodes {
		if n.Name == local.Self || strings.Compare(sortKey(n.Name), sortKey(local.Self)) > 0 || slices.Contains(next.SkippedNodes, n.Name) {
			continue
		}
		seen, known := local.Cache.Facts[n.Name]
		f := seen.Value
		updated := f.SettingsVersion >= next.Version && (n.Role == cluster.WitnessRole || f.Server.State != "")
		if known && !updated && now.Sub(seen.At) < rolloutNodeTimeout && now.Sub(since) < timeout {
			return false
		}
		timeout += restartTurnTimeout
	}
	return true
}

// rolloutState says whether a majority of the nodes uses a version of the settings.
type rolloutState int

const (
	adoptionUnknown rolloutState = iota // too few nodes have reported their settings version
	adoptedByMinority
	adoptedByMajority
)

// rolloutStateOf returns whether a majority of the nodes, including this one, runs a version of the
// settings.
func rolloutStateOf(local *node.Node, version int, now cluster.Instant) rolloutState {
	reporting, adopted := 1, 1
	for _, n := range local.Settings.Nodes {
		if seen, known := local.Cache.Facts[n.Name]; known && n.Name != local.Self && now.Sub(seen.At) < rolloutNodeTimeout {
			reporting++
			if seen.Value.SettingsVersion == version {
				adopted++
			}
		}
	}
	switch majority := local.Settings.Majority(); {
	case adopted >= majority:
		return adoptedByMajority
	case reporting < majority:
		return adoptionUnknown
	}
	return adoptedByMinority
}
