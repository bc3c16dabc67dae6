package lab

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestLabLayout_AssignsHostsNodesAndSites(t *testing.T) {
	for name, tt := range map[string]struct {
		options              Options
		hosts, nodes, inSite string // inSite lists the nodes in the site of db1
	}{
		"three servers": {hosts: "cl cl2 db1 db2 db3", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
		"two servers, a witness and a router": {options: Options{Witness: true, Routed: true},
			hosts: "cl cl2 db1 db2 w1 rt rc", nodes: "db1 db2 w1", inSite: "db1 db2 w1"},
		"external store and separate client network": {options: Options{Store: StoreExternal, ClientNet: true},
			hosts: "cl cl2 gw db1 db2 db3 et1 et2 et3", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
		"two data sites and a witness site": {options: Options{Servers: 4, Witness: true, Sites: []string{"a", "a", "b", "b", "c"}},
			hosts: "cl cl2 db1 db2 db3 db4 w1", nodes: "db1 db2 db3 db4 w1", inSite: "db1 db2"},
		"seven servers and a witness": {
			options: Options{Servers: 7, Witness: true, Sites: []string{"a", "b", "b", "b", "a", "a", "a", "c"}},
			hosts:   "cl cl2 db1 db2 db3 db4 db5 db6 db7 w1", nodes: "db1 db2 db3 db4 db5 db6 db7 w1", inSite: "db1 db5 db6 db7"},
		"routed sites with two witnesses": {options: Options{Sites: []string{"a", "a", "b", "b", "c"}, Witnesses: 2, RoutedSites: true},
			hosts: "cl cl2 db1 db2 db3 w1 w2 sv sc1 sc2 sc3", nodes: "db1 db2 db3 w1 w2", inSite: "db1 db2"},
		"an endpoint adds the services host": {options: Options{Endpoints: []string{"dns"}},
			hosts: "cl cl2 db1 db2 db3 sv", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
	} {
		t.Run(name, func(t *testing.T) {
			o, err := tt.options.withDefaults()
			if err != nil {
				t.Fatal(err)
			}
			l := &Layout{Options: o}
			var hosts, addresses []string
			for _, h := range l.hosts() {
				hosts, addresses = append(hosts, h.Name), append(addresses, h.IPv4().String(), h.IPv6().String())
			}
			if got := strings.Join(hosts, " "); got != tt.hosts {
				t.Errorf("hosts %q, want %q", got, tt.hosts)
			}
			if got := strings.Join(l.Nodes(), " "); got != tt.nodes {
				t.Errorf("nodes %q, want %q", got, tt.nodes)
			}
			if got := strings.Join(l.NodesInSite(l.SiteOf("db1")), " "); got != tt.inSite {
				t.Errorf("nodes in the site of db1: %q, want %q", got, tt.inSite)
			}
			slices.Sort(addresses)
			if one := slices.Compact(slices.Clone(addresses)); len(one) != len(addresses) {
				t.Errorf("duplicate host address: %v", addresses)
			}
			for _, n := range l.DataNodes() {
				at, err := l.nodeByAddress(l.host(n).IPv6())
				if err != nil || at != n || l.nodeByServerID(l.serverID(n)) != n {
					t.Errorf("lookup of %s returned %s (error %v) by address and %s by server ID", n, at, err, l.nodeByServerID(l.serverID(n)))
				}
			}
		})
	}
}

func TestSetMode_RejectsUnknownNode(t *testing.T) {
	l := newLab(&Layout{Options: Options{Dir: t.TempDir(), Servers: 2, Witness: true}})
	err := l.Agents.SetMode(t.Context(), "db3", cluster.ModeObserve)
	if err == nil || err.Error() != "unknown node \"db3\"; the nodes of this lab are db1, db2, w1" || l.Modes != nil {
		t.Errorf("got error %v and modes %v, want an unknown node error and no modes", err, l.Modes)
	}
}

// TestFaults_CanBeInjectedAndRevertedAndHaveHelpText checks that every fault has a unique name, an inject
// function, a heal function and a help text.
func TestFaults_CanBeInjectedAndRevertedAndHaveHelpText(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range newLab(new(Layout)).Faults.supported() {
		if f.inject == nil || f.heal == nil || f.Help == "" || seen[f.Name] {
			t.Errorf("fault %s is a duplicate, or lacks inject, heal or help", f.Name)
		}
		seen[f.Name] = true
	}
	for _, name := range keepalivedFaults {
		if !seen[name] {
			t.Errorf("keepalivedFaults contains the unknown fault %s", name)
		}
	}
}
