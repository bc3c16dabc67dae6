package lab

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestWhatALabIsMadeOf(t *testing.T) {
	for name, tt := range map[string]struct {
		ask                  Options
		hosts, nodes, inSite string // the last of db1
	}{
		"three servers": {hosts: "cl cl2 db1 db2 db3", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
		"two and a witness, behind a router": {ask: Options{Witness: true, Routed: true},
			hosts: "cl cl2 db1 db2 w1 rt rc", nodes: "db1 db2 w1", inSite: "db1 db2 w1"},
		"a store of its own, and a network of the clients'": {ask: Options{Store: StoreExternal, ClientNet: true},
			hosts: "cl cl2 gw db1 db2 db3 et1 et2 et3", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
		"two sites and a third": {ask: Options{Servers: 4, Witness: true, Sites: []string{"a", "a", "b", "b", "c"}},
			hosts: "cl cl2 db1 db2 db3 db4 w1", nodes: "db1 db2 db3 db4 w1", inSite: "db1 db2"},
		"seven servers and a witness": {
			ask:   Options{Servers: 7, Witness: true, Sites: []string{"a", "b", "b", "b", "a", "a", "a", "c"}},
			hosts: "cl cl2 db1 db2 db3 db4 db5 db6 db7 w1", nodes: "db1 db2 db3 db4 db5 db6 db7 w1", inSite: "db1 db5 db6 db7"},
		"an endpoint with a server of its own": {ask: Options{Endpoints: []string{"dns"}},
			hosts: "cl cl2 db1 db2 db3 sv", nodes: "db1 db2 db3", inSite: "db1 db2 db3"},
	} {
		t.Run(name, func(t *testing.T) {
			o, err := tt.ask.withDefaults()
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
			if got := strings.Join(l.inSite("db1"), " "); got != tt.inSite {
				t.Errorf("in the site of db1 %q, want %q", got, tt.inSite)
			}
			slices.Sort(addresses)
			if one := slices.Compact(slices.Clone(addresses)); len(one) != len(addresses) {
				t.Errorf("two hosts have one address: %v", addresses)
			}
			for _, n := range l.DataNodes() {
				at, err := l.nodeAt(l.host(n).IPv6())
				if err != nil || at != n || l.nodeOf(l.serverID(n)) != n {
					t.Errorf("%s is taken for %s, %v, and for %s", n, at, err, l.nodeOf(l.serverID(n)))
				}
			}
		})
	}
}

func TestAModeIsThatOfANode(t *testing.T) {
	l := assemble(&Layout{Options: Options{Dir: t.TempDir(), Servers: 2, Witness: true}})
	err := l.Agents.SetMode(t.Context(), "db3", cluster.ModeObserve)
	if err == nil || err.Error() != `"db3" is no node of this lab; there are db1, db2, w1` || l.Modes != nil {
		t.Errorf("it said %v, and keeps %v", err, l.Modes)
	}
}

// TestEveryFaultCanBeHealed: what has a name can be done and undone on a lab.
func TestEveryFaultCanBeHealed(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range assemble(new(Layout)).Faults.all() {
		if f.inject == nil || f.heal == nil || f.Help == "" || seen[f.Name] {
			t.Errorf("%s is there twice, or cannot be done, undone or explained", f.Name)
		}
		seen[f.Name] = true
	}
	for _, name := range keepalivedFaults {
		if !seen[name] {
			t.Errorf("the yardstick has %s, which is no fault", name)
		}
	}
}
