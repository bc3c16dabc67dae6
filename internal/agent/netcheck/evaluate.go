package netcheck

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// vipCheckReport is the result of another node's check of this node's VIPs.
type vipCheckReport struct {
	CheckResponse
	node        cluster.NodeName
	echoArrived map[netip.Addr]bool // addresses on this host that the other node's pings reached
	err         error               // set if the node did not respond
}

// vipReportEvaluator evaluates the other nodes' reports about the VIPs. It holds what the primary
// itself knows about its VIPs and the other nodes.
type vipReportEvaluator struct {
	self          cluster.NodeName
	hostAddr      netip.Addr
	vipPlacements map[netip.Addr]vip.BoundLocation
	// nodesByMAC maps MAC addresses to nodes, and nodesByID maps server IDs to nodes.
	nodesByMAC map[string]cluster.NodeName
	nodesByID  map[uint32]cluster.NodeName
}

// vipProblems holds the problems that other nodes observe with the VIPs.
type vipProblems struct {
	byReason    map[cluster.Reason][]vipFinding
	affectedIPs []netip.Addr // VIPs that some nodes do not find on this host, or also find on another host
}

// vipFinding is one problem with a VIP, together with the nodes that observe it.
type vipFinding struct {
	text   string
	seenBy []string
}

func (r vipFinding) String() string {
	if len(r.seenBy) == 0 {
		return r.text
	}
	return fmt.Sprintf("%s (seen from %s)", r.text, strings.Join(r.seenBy, ", "))
}

// add records a problem with a VIP that the node seenBy has observed. seenBy is empty if a node
// reports a problem about itself.
func (m *vipProblems) add(ip netip.Addr, reason cluster.Reason, seenBy cluster.NodeName, format string, args ...any) {
	if !slices.Contains(m.affectedIPs, ip) {
		m.affectedIPs = append(m.affectedIPs, ip)
	}
	if m.byReason == nil {
		m.byReason = map[cluster.Reason][]vipFinding{}
	}
	text := fmt.Sprintf(format, args...)
	i := slices.IndexFunc(m.byReason[reason], func(r vipFinding) bool { return r.text == text })
	if i < 0 {
		i = len(m.byReason[reason])
		m.byReason[reason] = append(m.byReason[reason], vipFinding{text: text})
	}
	if r := &m.byReason[reason][i]; seenBy != "" && !slices.Contains(r.seenBy, string(seenBy)) {
		r.seenBy = append(r.seenBy, string(seenBy))
	}
}

// evaluate returns the problems in the other nodes' reports. It is not a problem if a node did not
// respond or is in another network.
func (m vipReportEvaluator) evaluate(reports []vipCheckReport) (found vipProblems) {
	for _, l := range reports {
		for _, s := range l.Lookups {
			m.evaluateLookup(l, s, &found)
		}
	}
	return found
}

func (m vipReportEvaluator) evaluateLookup(l vipCheckReport, s vip.LookupResult, found *vipProblems) {
	by := l.node
	if len(s.LocalCopies) > 0 {
		found.add(s.IP, cluster.AddressDuplicate, "", "%s also has %s", by, strings.Join(s.LocalCopies, " and "))
	}
	home, here := m.vipPlacements[s.IP]
	if r := s.Routed; r != nil && home.Present && !l.echoArrived[s.IP] {
		switch {
		case r.Answered:
			found.add(s.IP, cluster.AddressUnverified, by, "packets to %s via %s are answered by a host other than %s",
				s.IP, r.Via, m.self)
		case l.echoArrived[m.hostAddr] && m.hostAddr.Is6() == s.IP.Is6(): // a ping reached the host's fixed IP, so pings are not filtered
			found.add(s.IP, cluster.AddressUnverified, by, "packets to %s via %s do not reach %s",
				s.IP, r.Via, m.self)
		}
	}

	if !here || home.MAC == "" || s.Interface == "" || s.Error != "" {
		return
	}
	here = false
	for _, a := range s.Answers {
		switch node := m.nodesByMAC[a.MAC]; {
		case a.MAC == home.MAC:
			here = true
		case slices.Contains(home.OtherMACs, a.MAC): // the reply came from another interface of the primary's host
		case node == "":
			found.add(s.IP, cluster.AddressOnUnmanagedHost, by, "%s also answers for %s: it is not a node of this cluster", a.MAC, s.IP)
		default:
			found.add(s.IP, cluster.AddressDuplicate, by, "%s (%s) also answers for %s", node, a.MAC, s.IP)
		}
	}

	switch {
	case len(s.LocalCopies) > 0: // a host that also has the VIP cannot see the primary's ARP or NDP reply
	case !here && len(s.Answers) == 0:
		found.add(s.IP, cluster.AddressUnverified, by, "no host answers for %s", s.IP)
	case !here:
		found.add(s.IP, cluster.AddressUnverified, by, "%s does not answer for %s", m.self, s.IP)
	}

	if s.Cached != "" && s.Cached != home.MAC && !slices.Contains(home.OtherMACs, s.Cached) {
		format := "packets for %s still go to %s"
		if s.CachedIsStatic {
			format = "a permanent neighbour entry sends packets for %s to %s"
		}
		found.add(s.IP, cluster.AddressUnverified, by, format, s.IP, m.describeMAC(s.Cached))
	}
}

// describeMAC returns a MAC address with the name of its node, if known.
func (m vipReportEvaluator) describeMAC(mac string) string {
	if n := m.nodesByMAC[mac]; n != "" {
		return fmt.Sprintf("%s (%s)", mac, n)
	}
	return mac
}

// persistentProblems returns the problems that were found in two consecutive checks. A problem
// found only once may be transient: an announcement of the VIP may still be on its way, or the
// previous primary may be about to release the VIP.
func persistentProblems(before, now vipProblems) map[cluster.Reason]string {
	all := map[cluster.Reason]string{}
	for why, what := range now.byReason {
		if len(before.byReason[why]) > 0 {
			all[why] = joinFindings(what)
		}
	}
	return all
}

func joinFindings(all []vipFinding) string {
	var text []string
	for _, r := range all {
		text = append(text, r.String())
	}
	return strings.Join(text, "; ")
}

// String returns all problems as text for the log.
func (m vipProblems) String() string {
	var all []vipFinding
	for _, why := range slices.Sorted(maps.Keys(m.byReason)) {
		all = append(all, m.byReason[why]...)
	}
	return joinFindings(all)
}

// describeReportForTimeline returns the outcome and text of one node's report for the timeline.
func (m vipReportEvaluator) describeReportForTimeline(l vipCheckReport) (timeline.Outcome, string) {
	if l.err != nil {
		return timeline.OutcomeFailed, l.err.Error()
	}
	var found vipProblems
	var all []string
	for _, s := range l.Lookups {
		m.evaluateLookup(l, s, &found)
		all = append(all, m.describeLookupResult(l, s))
	}
	elsewhere := false
	for _, in := range l.Logins {
		text, right := m.describeLogin(in)
		all = append(all, text)
		elsewhere = elsewhere || !right
	}

	if len(found.byReason) > 0 || elsewhere {
		return timeline.OutcomeFailed, strings.Join(all, "; ")
	}
	return timeline.OutcomeOK, strings.Join(all, "; ")
}

// describeLookupResult returns the result of one VIP lookup as text.
func (m vipReportEvaluator) describeLookupResult(l vipCheckReport, s vip.LookupResult) string {
	var text string
	switch {
	case s.Error != "":
		return fmt.Sprintf("%s: check failed: %s", s.IP, s.Error)
	case len(s.LocalCopies) > 0:
		text = fmt.Sprintf("it has %s itself", strings.Join(s.LocalCopies, " and "))
	case s.Routed != nil:
		return m.describePingResult(l, s.IP, *s.Routed)
	case s.Interface == "":
		return fmt.Sprintf("%s is not in any of its networks", s.IP)
	case len(s.Answers) == 0:
		text = fmt.Sprintf("no host answers for %s", s.IP)
	default:
		text = s.IP.String() + " answers with "
		for i, a := range s.Answers {
			if i > 0 {
				text += " and with "
			}
			owner := a.MAC
			if a.MAC != m.vipPlacements[s.IP].MAC {
				owner = m.describeMAC(a.MAC)
			}
			text += fmt.Sprintf("%s, %s", owner, formatMillis(a.Latency))
		}
	}

	home := m.vipPlacements[s.IP]
	if home.MAC != "" && s.Cached != "" && s.Cached != home.MAC && !slices.Contains(home.OtherMACs, s.Cached) {
		text += fmt.Sprintf(" (its kernel had %s)", m.describeMAC(s.Cached))
	}
	return text
}

// describePingResult returns the result of an echo request as text.
func (m vipReportEvaluator) describePingResult(l vipCheckReport, ip netip.Addr, r vip.EchoResult) string {
	switch {
	case l.echoArrived[ip] && r.Answered:
		return fmt.Sprintf("an echo to %s via %s reaches %s, %s", ip, r.Via, m.self, formatMillis(r.Latency))
	case l.echoArrived[ip]:
		return fmt.Sprintf("an echo to %s via %s reaches %s, but no reply comes back", ip, r.Via, m.self)
	case r.Answered:
		return fmt.Sprintf("an echo to %s via %s is answered by a host other than %s", ip, r.Via, m.self)
	case l.echoArrived[m.hostAddr]:
		return fmt.Sprintf("an echo to %s via %s does not reach %s, but one to %s does", ip, r.Via, m.self, m.hostAddr)
	}
	return fmt.Sprintf("no echo reaches %s, neither at %s via %s nor at %s", m.self, ip, r.Via, m.hostAddr)
}

// formatMillis formats a response time in milliseconds with three significant digits, because most
// are below 0.1 ms.
func formatMillis(d time.Duration) string {
	return fmt.Sprintf("%.3g ms", float64(d.Microseconds())/1000)
}
