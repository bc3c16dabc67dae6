package agent

import (
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// onReadProbeResult records the error of the user-defined read statement on another node's server.
// An empty string means success.
func (l *loop) onReadProbeResult(n cluster.NodeName, failure string) {
	if l.readProbeErrors == nil {
		l.readProbeErrors = map[cluster.NodeName]string{}
	}
	l.readProbeErrors[n] = failure
}

// reportReadProbeErrors raises a condition if the user-defined read statement fails on another
// node's server. Every node probes every server, but to avoid duplicates only one node reports a
// server's error: the first data node other than the probed one. A server that does not respond at
// all has its own condition.
func (l *loop) reportReadProbeErrors() {
	var all []string
	for _, n := range l.Settings.DataNodes() {
		others := l.Settings.DataNodesExcept(n)
		if l.readProbeErrors[n] != "" && l.View[n].Server.State == cluster.HealthUp && slices.Index(others, l.Self) == 0 {
			all = append(all, string(n)+": "+l.readProbeErrors[n])
		}
	}
	l.Conditions.Set(cluster.BusinessReadFailing, strings.Join(all, "; "))
}
