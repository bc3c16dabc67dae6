package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// maxReportAge is the age from which the table marks a node's report as old.
const maxReportAge = 2 * time.Second

// isReportOutdated reports whether the values in the last report of a node are probably wrong now.
func isReportOutdated(st api.Status, r api.NodeStatus) bool {
	return r.RuntimeRole == api.RoleUnreachable || r.Serving != 0 && r.Serving < st.Epoch && r.Name != st.Primary
}

// A nodeColumn is a column in the table of nodes.
type nodeColumn struct {
	title string
	text  func(api.NodeStatus) string
}

// printNodes prints a table of the nodes. It omits SITE if no node has one, and LAST SEEN if no report is old.
func printNodes(b *strings.Builder, st api.Status, columns []nodeColumn) {
	isOld := func(r api.NodeStatus) bool {
		return isReportOutdated(st, r) || r.AgentAgeMS != nil && *r.AgentAgeMS > maxReportAge.Milliseconds()
	}
	first := []nodeColumn{{"NODE", func(r api.NodeStatus) string { return string(r.Name) }}, {"ROLE", func(r api.NodeStatus) string {
		if isReportOutdated(st, r) && r.RuntimeRole != api.RoleUnreachable {
			return "?"
		}
		return st.RoleName(r.RuntimeRole)
	}}}
	if slices.ContainsFunc(st.Nodes, func(r api.NodeStatus) bool { return r.Site != "" }) {
		first = append(first, nodeColumn{"SITE", func(r api.NodeStatus) string { return r.Site }})
	}
	if columns = append(first, columns...); slices.ContainsFunc(st.Nodes, isOld) {
		columns = append(columns, nodeColumn{"LAST SEEN", func(r api.NodeStatus) string {
			if !isOld(r) {
				return "now"
			}
			return agentLastSeenText(r)
		}})
	}

	nodes, rows := nodesBySite(st), make([][]string, 1+len(st.Nodes))
	for _, c := range columns {
		rows[0] = append(rows[0], c.title)
		for i, r := range nodes {
			rows[i+1] = append(rows[i+1], DashIfEmpty(c.text(r)))
		}
	}
	fmt.Fprintln(b)
	w := NewTable(b)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	w.Flush() // writing to a strings.Builder cannot fail
}

// reportedColumn returns a column that hides the values of outdated reports.
func reportedColumn(st api.Status, title string, text func(api.NodeStatus) string) nodeColumn {
	return nodeColumn{title, func(r api.NodeStatus) string {
		if isReportOutdated(st, r) {
			return "?"
		}
		return text(r)
	}}
}

func printNodeTable(b *strings.Builder, st api.Status) {
	columns := []nodeColumn{reportedColumn(st, "SERVER", serverStateText), reportedColumn(st, "SOURCE", replicationSourceText),
		reportedColumn(st, "TX BEHIND", backlogText), reportedColumn(st, "LAG", replicationLagText),
		{"ACKS", func(r api.NodeStatus) string { return ackSetMembershipText(st, r) }}}
	if slices.ContainsFunc(st.Nodes, func(r api.NodeStatus) bool { return !isReportOutdated(st, r) && hasUnusualGate(r) }) {
		columns = append(columns, reportedColumn(st, "GATE", func(r api.NodeStatus) string { return r.Gate }))
	}
	printNodes(b, st, append(columns, reportedColumn(st, "VIPS", addressesText)))
}

// hasUnusualGate reports whether the node's role does not imply the state of its firewall gate.
func hasUnusualGate(r api.NodeStatus) bool {
	usual := reconcile.GateOpenRead
	if r.RuntimeRole == api.RolePrimary {
		usual = reconcile.GateOpenLeased
	}
	return r.Role != cluster.WitnessRole && r.Gate != string(usual)
}

// printEndpointTable prints the node that each endpoint, such as a proxy or DNS name, points to.
// VIPs are not included.
func printEndpointTable(b *strings.Builder, st api.Status) {
	if len(st.Endpoints) == 0 {
		return
	}
	fmt.Fprintln(b)
	w := NewTable(b)
	fmt.Fprintln(w, "ENDPOINT\tKIND\tPOINTS TO\tEXPECTED\tREPAIRS\tREASON")
	for _, l := range st.Endpoints {
		to := DashIfEmpty(string(l.To))
		if !l.Settled && l.To == l.Wanted {
			to += ", not verified yet"
		}
		switch {
		case l.Wanted == "":
			to = "standby, not ready"
		case l.TargetUnknown:
			to = "not known"
		case l.Unverifiable:
			to = "set to " + string(l.Wanted) + ", not verifiable"
		}

		name := l.Endpoint
		if l.On != "" {
			name += " on " + string(l.On)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\n", name, l.Kind, to, DashIfEmpty(string(l.Wanted)),
			l.RepairCount, DashIfEmpty(StripControlChars(l.Because)))
	}

	w.Flush() // writing to a strings.Builder cannot fail
}

// addressesText lists a node's VIPs, starting with those for writers.
func addressesText(r api.NodeStatus) string {
	all := slices.Clone(r.Addresses)
	for _, ip := range r.Readers {
		all = append(all, ip+" (readers)")
	}
	return strings.Join(all, " ")
}

func serverStateText(r api.NodeStatus) string {
	switch {
	case r.Role == cluster.WitnessRole:
		return "none"
	case r.Server == cluster.ServerUnknown:
		return "-"
	case r.Server != cluster.ServerUp:
		return string(r.Server)
	case r.ReadOnly:
		return "read-only"
	}
	return "writable"
}

func replicationSourceText(r api.NodeStatus) string {
	switch {
	case r.Source == "":
		return "-"
	case r.ReplError != "" && r.RuntimeRole != api.RolePrimary && r.Replication != api.ReplicationConnecting && r.Replication != api.ReplicationStopped:
		return DashIfEmpty(r.Source) + ", broken"
	case r.ApplierStopped:
		return DashIfEmpty(r.Source) + ", not applying"
	case !r.Receiving:
		return DashIfEmpty(r.Source) + ", not receiving"
	}
	return DashIfEmpty(r.Source)
}

func backlogText(r api.NodeStatus) string {
	switch {
	case r.Behind != nil:
		return fmt.Sprint(*r.Behind)
	case r.CanLag():
		return "?"
	}
	return "-"
}

func replicationLagText(r api.NodeStatus) string {
	if r.Behind == nil {
		return backlogText(r)
	}
	return cmp.Or(r.LagText(), "?") // An agent of an earlier version reports the transaction count but no lag time.
}

func ackSetMembershipText(st api.Status, r api.NodeStatus) string {
	switch {
	case r.Acks:
		return "yes"
	case st.Acks.Joining == r.Name:
		return "joining"
	}
	return "-"
}

func agentLastSeenText(r api.NodeStatus) string {
	if r.AgentAgeMS == nil {
		return "never seen"
	}
	return timeline.FormatDuration(time.Duration(*r.AgentAgeMS)*time.Millisecond) + " ago"
}
