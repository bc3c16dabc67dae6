package agent

import (
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// sawReads takes in how the user's own statement that reads fails on another node's
// server; empty: it does not.
func (l *loop) sawReads(n cluster.NodeName, wrong string) {
	if l.unread == nil {
		l.unread = map[cluster.NodeName]string{}
	}
	l.unread[n] = wrong
}

// sayReads shows it. Every node asks, and one of them tells of each server: the first of
// the other data nodes. A server that answers nothing at all has a condition of its own.
func (l *loop) sayReads() {
	var all []string
	for _, n := range l.Settings.DataNodes() {
		others := l.Settings.DataNodesExcept(n)
		if l.unread[n] != "" && l.View[n].Server.State == cluster.HealthUp && slices.Index(others, l.Self) == 0 {
			all = append(all, string(n)+": "+l.unread[n])
		}
	}
	l.Conditions.Set(cluster.BusinessReadFailing, strings.Join(all, "; "))
}
