package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// ClientPath describes the hosts and network settings between the clients and the servers.
type ClientPath struct {
	Hosts []convergence.Host
	// Limits are the probe limits for declaring a server down. ConnectTimeout is the timeout of one
	// probe.
	Limits         detect.HealthCheckLimits
	ConnectTimeout time.Duration
	// Tickle is true if Baton sends TCP tickle ACKs, so that the clients of a lost host notice that
	// their connections are dead.
	Tickle bool
	// SiteVIPs is true if a failover to another site changes the VIP. NameTTL is then the longest
	// TTL of the DNS names that are updated to point to the new site. NameTTL is nil if no DNS name
	// is updated.
	SiteVIPs bool
	NameTTL  *time.Duration
	// SlowestCheck is the service health check with the longest failure detection time. It is the
	// zero value if there is no check.
	SlowestCheck HealthCheckTiming
	// Timing has the settings that depend on the round trip between the nodes.
	Timing config.NetworkTiming
}

// HealthCheckTiming has the settings of a health check that determine how fast it detects a failure.
type HealthCheckTiming struct {
	Name           string
	Every, Timeout time.Duration
	Fall           int
}

// DetectionTime returns the longest time from a failure until the check counts as failing. The
// worst case is a service that hangs, because every run of the check then times out.
func (c HealthCheckTiming) DetectionTime() time.Duration {
	return c.Every + time.Duration(c.Fall-1)*max(c.Every, c.Timeout) + c.Timeout
}

// hostInspectionResult returns the inspection result for a node's host, if there is one.
func (s ClientPath) hostInspectionResult(n cluster.NodeName) (convergence.Host, bool) {
	for _, h := range s.Hosts {
		if h.Node == n && h.ReadError == "" {
			return h, true
		}
	}
	return convergence.Host{}, false
}

// firstAckDelay returns the time from when a new primary started to serve until a replica
// acknowledged its first transaction. In a lossless cluster, no commit completes before this
// acknowledgement.
func firstAckDelay(s timeline.Switch) (timeline.Millis, bool) {
	if !s.Ended || s.Serving == nil || s.Kind != timeline.KindFailover && s.Kind != timeline.KindSwitchover {
		return 0, false
	}
	for _, m := range s.Milestones {
		if m.Name == timeline.MilestoneFirstWriteAcked {
			return max(m.At-*s.Serving, 0), true
		}
	}
	return 0, false
}

// clientDelays returns the delays that some clients see after the new primary has started to serve.
func clientDelays(clientPath ClientPath, estimate OutageEstimate, past []timeline.Switch) (phases []OutagePhase) {
	neighbours := summarizeARPNeighbours(clientPath.Hosts)
	if len(neighbours.hosts) > 0 {
		phases = append(phases, neighbours.outagePhases(past)...)
	}
	return slices.Concat(phases, idleClientDelays(clientPath, estimate, past), crossSiteDelays(clientPath, estimate))
}

// crossSiteDelays returns the additional delays when the primary moves to another site, where the
// old site's VIP cannot follow it.
func crossSiteDelays(clientPath ClientPath, estimate OutageEstimate) []OutagePhase {
	if !clientPath.SiteVIPs {
		return nil
	}
	cached := OutagePhase{Name: "move to another site: cached DNS answers",
		Source: "no DNS name leads to the other site's VIP: clients must know every VIP"}
	if ttl := clientPath.NameTTL; ttl != nil {
		cached.Duration = new(timeline.Millis(*ttl))
		cached.Source = "at most: the TTL; until then, clients try the old site's VIP and wait for their connect timeout"
	}
	open := OutagePhase{Name: "move to another site: connections to a lost host",
		Source: "they cannot be reset from another site: each client waits for its own keepalive or timeout"}
	if h, known := clientPath.hostInspectionResult(estimate.Primary); known && h.ClientConnections != nil {
		open.Source += fmt.Sprintf(" (%d connected now)", h.ClientConnections.Connections)
	}
	return []OutagePhase{cached, open}
}

// arpNeighbourSummary describes the cluster hosts that are on the same link as a VIP. These hosts
// resolve the VIP by ARP or NDP, as clients in that network do.
type arpNeighbourSummary struct {
	hosts, hostsIgnoringAnnouncements []string
	minStaleTime, maxStaleTime        time.Duration // The range of lifetimes of a stale ARP or NDP entry on these hosts.
	staleTimeUnknown                  bool          // True if the lifetime of a stale ARP or NDP entry is unknown for any host.
}

func summarizeARPNeighbours(hosts []convergence.Host) (n arpNeighbourSummary) {
	for _, h := range hosts {
		isNeighbour, ignores := false, false
		for _, p := range h.Paths {
			if !p.IsOnLink() {
				continue
			}
			isNeighbour = true
			heeds, known := convergence.AcceptsGratuitousARP(p.Sysctls, p.Address.Is6())
			ignores = ignores || known && !heeds || p.Entry == "permanent"
			least, most, known := convergence.StaleARPEntryDuration(p.Sysctls)
			if n.staleTimeUnknown = n.staleTimeUnknown || !known; !known {
				continue
			}
			if n.maxStaleTime = max(n.maxStaleTime, most); n.minStaleTime == 0 || least < n.minStaleTime {
				n.minStaleTime = least
			}
		}

		if isNeighbour {
			n.hosts = append(n.hosts, string(h.Node))
		}
		if ignores {
			n.hostsIgnoringAnnouncements = append(n.hostsIgnoringAnnouncements, string(h.Node))
		}
	}
	return n
}

func (n arpNeighbourSummary) outagePhases(past []timeline.Switch) []OutagePhase {
	updated := estimatePhaseFromHistory("neighbours that accept the announcement", timeline.RoutingVerificationDelay, past, "switch observed by another node")
	updated.Source += fmt.Sprintf(", as seen from other nodes; the neighbours are %s", strings.Join(n.hosts, ", "))
	if len(n.hostsIgnoringAnnouncements) > 0 {
		updated.Source += fmt.Sprintf(", of which %s would ignore it: see the settings below", strings.Join(n.hostsIgnoringAnnouncements, ", "))
	}
	notUpdated := OutagePhase{Name: "neighbours that ignore the announcement", Source: "their settings cannot be read"}
	if n.maxStaleTime > 0 {
		notUpdated.Duration = new(timeline.Millis(n.maxStaleTime))
		notUpdated.Source = fmt.Sprintf("upper bound; the lower bound is %s: from the settings of %s, which apply to any Linux client configured the same way",
			n.minStaleTime.Round(time.Second), strings.Join(n.hosts, ", "))
	}
	return []OutagePhase{updated, notUpdated}
}

// idleClientDelays returns the delays of clients whose connection was idle when the primary's host
// was lost.
func idleClientDelays(clientPath ClientPath, estimate OutageEstimate, past []timeline.Switch) []OutagePhase {
	h, known := clientPath.hostInspectionResult(estimate.Primary)
	if !known || len(h.Paths) == 0 {
		return nil
	}
	phase := OutagePhase{Name: "idle connections to a lost host"}
	switch measured := estimatePhaseFromHistory(phase.Name, clientConnResetDuration, past, ""); {
	case !clientPath.Tickle:
		phase.Source = "connections.tickle is off: the client waits for its own keepalive or its next " +
			cluster.TerminologyFor(estimate.Service).SelectMessage("statement", "request")
	case measured.Duration == nil:
		phase.Source = "clients are notified (connections.tickle); the history has no such switch"
	default:
		phase = measured
		phase.Source += ": until all clients are notified"
	}

	all := []OutagePhase{phase}
	if c := h.ClientConnections; c != nil {
		all = append(all, clientKeepaliveDelays(c)...)
	}
	if estimate.Service {
		return all
	}
	return append(all, serverKeepaliveDelays(h)...)
}

func clientConnResetDuration(s timeline.Switch) (timeline.Millis, bool) {
	for _, sp := range s.Spans {
		if sp.Step == timeline.StepResetClientConnections && sp.Node == s.To && sp.Outcome == timeline.OutcomeOK {
			return sp.Took, true
		}
	}
	return 0, false
}

// clientKeepaliveDelays estimates how long clients take to detect a dead connection, from the TCP
// keepalive probes that they sent. A server cannot see a client's keepalive settings in any other
// way.
func clientKeepaliveDelays(c *convergence.ClientConnections) []OutagePhase {
	p := OutagePhase{Name: "clients that were not notified: wait for their own keepalive"}
	switch h := c.ClientProbes; {
	case c.Connections == 0:
		p.Source = "no client is connected now"
	case h == nil || h.Idle == 0:
		p.Source = "not known: no connection was idle while the agent observed them"
	case h.Probed == 0:
		p.Source = fmt.Sprintf("no keepalive probe on any of %d idle connections in %s: keepalive is off or has a longer interval", h.Idle,
			formatMillis(h.PeriodMillis))
	default:
		p.Source = fmt.Sprintf("%d of %d idle connections sent keepalive probes in %s", h.Probed, h.Idle, formatMillis(h.PeriodMillis))
		if h.IntervalMillis > 0 {
			p.Duration = new(timeline.Millis(time.Duration(h.IntervalMillis) * time.Millisecond))
			p.Source += ", at most at this interval; on the others keepalive is off or has a longer interval"
		}
	}
	return []OutagePhase{p}
}

// serverKeepaliveDelays reports how long a server takes to detect a dead client.
func serverKeepaliveDelays(h convergence.Host) []OutagePhase {
	c := h.ClientConnections
	if c == nil || c.Connections == 0 {
		return nil
	}
	p := OutagePhase{Name: "server side: detect a dead client"}
	ends, known := convergence.KeepaliveTimeout(h.TCP)
	switch {
	case c.WithKeepalive == 0 && c.WithoutTimer > 0:
		p.Source = fmt.Sprintf("never: none of %d connections has a keepalive timer", c.Connections)
		if wait := serverWaitTimeout(h); wait > 0 {
			p.Duration, p.Source = new(timeline.Millis(wait)), p.Source+"; wait_timeout closes them"
		}
	case c.WithKeepalive == 0:
		p.Source = "not known: all connections are busy"
	default:
		if s := h.ServerLimits; s != nil && s.Keepalive != nil && *s.Keepalive > 0 {
			ends += time.Duration(*s.Keepalive-h.TCP["tcp_keepalive_time"]) * time.Second
		}
		if known {
			p.Duration = new(timeline.Millis(ends))
		}
		p.Source = fmt.Sprintf("keepalive is active on %d of %d connections (the longest timer has %s left), %d have no timer; a dead client's sessions and locks remain that long", c.WithKeepalive, c.Connections, formatMillis(c.Longest), c.WithoutTimer)
	}
	return []OutagePhase{p}
}

func serverWaitTimeout(h convergence.Host) time.Duration {
	if h.ServerLimits == nil || h.ServerLimits.Wait == nil {
		return 0
	}
	return time.Duration(*h.ServerLimits.Wait) * time.Second
}

func formatMillis(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	if d >= 10*time.Second {
		d = d.Round(time.Second)
	}
	return d.String()
}
