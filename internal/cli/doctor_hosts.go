package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/convergence"
)

// printHostNetworkSettings prints the host settings that should be changed. If all is true, it prints all
// inspected settings.
func (e *Env) printHostNetworkSettings(b *strings.Builder, x api.OutageEstimate, all bool) {
	if len(x.Hosts) == 0 {
		return
	}
	e.printHostRoutesToVIPs(b, x.Hosts)
	var shown []convergence.Note
	for _, n := range x.Notes {
		if all || n.Recommendation != "" {
			shown = append(shown, n)
		}
	}

	title := "Settings that should be changed"
	if all {
		title = "Settings and their effect on a switch"
	}
	if len(shown) > 0 {
		e.printTitle(b, title)
	}
	for _, g := range groupHostSettingNotes(shown) {
		fmt.Fprintf(b, "  %s = %s on %s\n", g.Setting, g.Value, strings.Join(g.nodes, ", "))
		printLabeledItem(b, "", g.Effect)
		if g.Recommendation != "" {
			printLabeledItem(b, "remedy", g.Recommendation)
		}
	}

	if !all {
		return
	}
	e.printTitle(b, "Typical behavior of other systems, from their documentation (not measured)")
	for _, k := range x.TypicalBehavior {
		fmt.Fprintf(b, "  %s: %s: %s\n", k.System, k.Subject, k.Duration)
		printLabeledItem(b, "advice", k.Advice)
		printLabeledItem(b, "source", k.Source)
	}
}

// printHostRoutesToVIPs prints how each host reaches the VIPs, and which hosts could not be
// inspected.
func (e *Env) printHostRoutesToVIPs(b *strings.Builder, hosts []convergence.Host) {
	e.printTitle(b, "Hosts, as just inspected by their agents")
	t := NewTable(b)
	for _, h := range hosts {
		if h.ReadError != "" {
			fmt.Fprintf(t, "  %s\tnot known: %s\n", h.Node, StripControlChars(h.ReadError))
			continue
		}
		name := string(h.Node)
		for _, p := range h.Paths {
			fmt.Fprintf(t, "  %s\t%s\n", name, StripControlChars(describeRouteToVIP(p)))
			name = ""
		}
		if len(h.Paths) == 0 {
			fmt.Fprintf(t, "  %s\tinspected; it has no VIP\n", name)
		}
		for _, m := range h.Missing {
			fmt.Fprintf(t, "  \tnot read: %s\n", StripControlChars(m))
		}
	}

	t.Flush()
}

func describeRouteToVIP(p convergence.AddressPath) string {
	switch {
	case p.ReadError != "":
		return fmt.Sprintf("%s: %s", p.Address, p.ReadError)
	case p.IsLocal && p.Loopback:
		return fmt.Sprintf("%s is here, on lo; neighbours are on %s", p.Address, p.Interface)
	case p.IsLocal:
		return fmt.Sprintf("%s is here, on %s", p.Address, p.Interface)
	case p.Gateway.IsValid():
		return fmt.Sprintf("%s is behind the router %s on %s, so that router's neighbour table applies",
			p.Address, p.Gateway, p.Interface)
	case p.Entry == "":
		return fmt.Sprintf("%s is a neighbour on %s with no cache entry yet; it is resolved on first use", p.Address, p.Interface)
	}
	return fmt.Sprintf("%s is a neighbour on %s, %s (%s)", p.Address, p.Interface, p.MAC, p.Entry)
}

// hostSettingNoteWithNodes is a remark about a host setting, with all the nodes that it applies to.
type hostSettingNoteWithNodes struct {
	convergence.Note
	nodes []string
}

// groupHostSettingNotes groups identical remarks about host settings, in order of first appearance.
func groupHostSettingNotes(notes []convergence.Note) (all []hostSettingNoteWithNodes) {
	for _, n := range notes {
		i := slices.IndexFunc(all, func(g hostSettingNoteWithNodes) bool {
			return g.Setting == n.Setting && g.Value == n.Value && g.Effect == n.Effect && g.Recommendation == n.Recommendation
		})
		if i < 0 {
			i = len(all)
			all = append(all, hostSettingNoteWithNodes{Note: n})
		}
		all[i].nodes = append(all[i].nodes, string(n.Node))
	}
	return all
}
