package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func printNodeTable(b *strings.Builder, st api.Status) {
	fmt.Fprintln(b)
	w := NewTable(b)
	fmt.Fprintln(w, "NODE\tROLE\tSITE\tSERVER\tSOURCE\tTX BEHIND\tLAG\tACKS\tGATE\tVIPS\tLAST SEEN")
	for _, r := range nodesBySite(st) {
		columns := []string{serverStateText(r), replicationSourceText(r), formatLagColumns(r), ackSetMembershipText(st, r),
			DashIfEmpty(r.Gate), DashIfEmpty(addressesText(r))}
		if r.RuntimeRole == api.RoleUnreachable { // The last report of an unreachable node may be outdated, so hide its values.
			columns = []string{"?", "?", "?", "?", ackSetMembershipText(st, r), "?", "?"}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.Name, st.RoleName(r.RuntimeRole), DashIfEmpty(r.Site), strings.Join(columns, "\t"), agentLastSeenText(r))
	}
	w.Flush() // writing to a strings.Builder cannot fail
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
		return "up, read-only"
	}
	return "up, writable"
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

// formatLagColumns returns the columns TX BEHIND and LAG.
func formatLagColumns(r api.NodeStatus) string {
	switch {
	case r.Behind != nil: // An agent of an earlier version reports the transaction count but no lag time.
		return fmt.Sprintf("%d\t%s", *r.Behind, cmp.Or(r.LagText(), "?"))
	case r.CanLag():
		return "?\t?"
	}
	return "-\t-"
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
