package lab

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/network"
)

// A Layout says what a lab is made of: hosts, their names, addresses and files. It asks nobody.
type Layout struct {
	Options
	Secrets Secrets `json:"secrets"`
	// Modes are those of nodes whose agent was given another one since Up.
	Modes map[string]cluster.Mode `json:"modes,omitempty"`
}

// Secrets are the passwords of a lab's accounts, made anew for each.
type Secrets struct {
	Agent       string `json:"agent"`
	Replication string `json:"replication"`
	Probe       string `json:"probe"`
	App         string `json:"app"`
}

func newSecrets() Secrets {
	return Secrets{Agent: rand.Text(), Replication: rand.Text(), Probe: rand.Text(), App: rand.Text()}
}

// dataNodes are as many as a lab can have.
var dataNodes = [...]string{"db1", "db2", "db3", "db4", "db5", "db6", "db7"}

// gatewayName is the host that is the gateway of the clients' own network.
const gatewayName = "gw"

// witnessName is the host of the witness, if there is one.
const witnessName = "w1"

// routerName is the host of the router, if there is one.
const routerName = "rt"

// servicesName is the host on which what belongs to no node runs.
const servicesName = "sv"

// The names that the lab's cluster, accounts and port have.
const (
	clusterName = "shop"
	appUser     = "app"
	bossUser    = "boss" // of applications that were given all privileges
	Port        = 3306
	PeerPort    = 7480
	LinkPort    = 7481
	HTTPPort    = 7482 // where the agents answer load balancers
)

// DataNodes are the hosts with a database server, in order.
func (l *Layout) DataNodes() []string { return slices.Clone(dataNodes[:l.Servers]) }

// Nodes are all hosts with an agent, in order.
func (l *Layout) Nodes() []string {
	if l.Witness {
		return append(l.DataNodes(), witnessName)
	}
	return l.DataNodes()
}

func (l *Layout) othersThan(node string) []string {
	return slices.DeleteFunc(l.Nodes(), func(n string) bool { return n == node })
}

// dataNodeAfter is the data node that comes after this one.
func (l *Layout) dataNodeAfter(node string) string {
	all := l.DataNodes()
	return all[(slices.Index(all, node)+1)%len(all)]
}

// siteOf is the site of a node; empty if there are none.
func (l *Layout) siteOf(node string) string {
	if len(l.Sites) == 0 {
		return ""
	}
	return l.Sites[slices.Index(l.Nodes(), node)]
}

// inSite are the nodes of a node's site.
func (l *Layout) inSite(node string) []string {
	return slices.DeleteFunc(l.Nodes(), func(n string) bool { return l.siteOf(n) != l.siteOf(node) })
}

// Clients are the hosts that clients run on.
func (l *Layout) Clients() []string {
	if l.Routed {
		return []string{"cl", "cl2", "rc"}
	}
	return []string{"cl", "cl2"}
}

// StoreHosts are the hosts of the external store, in order; none if the agents
// keep it.
func (l *Layout) StoreHosts() []string {
	if l.Store == StoreExternal {
		return []string{"et1", "et2", "et3"}
	}
	return nil
}

// endpointHosts are the hosts that endpoints add.
func (l *Layout) endpointHosts() []network.Host {
	if len(l.Endpoints) == 0 {
		return nil
	}
	return []network.Host{{Name: servicesName, Number: 40}}
}

// hosts are all machines in the order in which they are plugged in.
func (l *Layout) hosts() []network.Host {
	clients := 0
	if l.ClientNet {
		clients = network.ClientNet
	}
	hosts := []network.Host{{Name: "cl", Number: 100, Network: clients}, {Name: "cl2", Number: 101, Network: clients}}
	if l.ClientNet {
		hosts = append(hosts, network.Host{Name: gatewayName, Number: 1, Network: clients})
	}
	for i, n := range l.DataNodes() {
		hosts = append(hosts, network.Host{Name: n, Number: 11 + i, Second: l.ClientNet || l.Uplinks})
	}
	for i, n := range l.StoreHosts() {
		hosts = append(hosts, network.Host{Name: n, Number: 31 + i})
	}
	if l.Witness {
		hosts = append(hosts, network.Host{Name: witnessName, Number: 20, Router: l.Uplinks, Second: l.Uplinks})
	}
	if l.Routed {
		hosts = append(hosts, network.Host{Name: routerName, Number: 1, Router: true},
			network.Host{Name: "rc", Number: 100, Network: 1})
	}
	return append(hosts, l.endpointHosts()...)
}

// host is a machine by its name.
func (l *Layout) host(name string) network.Host {
	hosts := l.hosts()
	i := slices.IndexFunc(hosts, func(h network.Host) bool { return h.Name == name })
	if i < 0 {
		panic(fmt.Sprintf("this lab has no host %q", name)) // names come from this package, or were looked up
	}
	return hosts[i]
}

// address is a host's own IPv4 address.
func (l *Layout) address(name string) string { return l.host(name).IPv4().String() }

// nodeAt is the data node that has an address on one of its cards.
func (l *Layout) nodeAt(a netip.Addr) (string, error) {
	for _, n := range l.DataNodes() {
		one, other := l.host(n), l.host(n).OnSecond()
		if slices.Contains([]netip.Addr{one.IPv4(), one.IPv6(), other.IPv4(), other.IPv6()}, a) {
			return n, nil
		}
	}
	return "", fmt.Errorf("%s is no data node's address", a)
}

// serverID is the server_id of a data node.
func (l *Layout) serverID(node string) uint32 { return uint32(l.host(node).Number) }

// nodeOf returns the data node that has a server_id.
func (l *Layout) nodeOf(serverID uint32) string {
	for _, n := range l.DataNodes() {
		if l.serverID(n) == serverID {
			return n
		}
	}
	return fmt.Sprintf("server %d", serverID)
}

// Addresses are the virtual addresses that clients connect to.
func (l *Layout) Addresses() []netip.Addr {
	if l.ClientNet {
		return []netip.Addr{netip.MustParseAddr("10.77.2.50"), netip.MustParseAddr("fd77:2::50")}
	}
	return []netip.Addr{netip.MustParseAddr("10.77.0.50"), netip.MustParseAddr("fd77::50")}
}

// clientAddresses are host:port of every virtual address.
func (l *Layout) clientAddresses() []string {
	var all []string
	for _, a := range l.Addresses() {
		all = append(all, net.JoinHostPort(a.String(), strconv.Itoa(Port)))
	}
	return all
}

// ReaderAddresses are the virtual addresses that lead readers to replicas, if the lab has
// some.
func (l *Layout) ReaderAddresses() []netip.Addr {
	switch {
	case !l.Readers:
		return nil
	case l.ClientNet:
		return []netip.Addr{netip.MustParseAddr("10.77.2.70"), netip.MustParseAddr("fd77:2::70")}
	}
	return []netip.Addr{netip.MustParseAddr("10.77.0.70"), netip.MustParseAddr("fd77::70")}
}

// The loopback addresses that routes lead to.
func loopbacks() []netip.Addr {
	return []netip.Addr{netip.MustParseAddr("10.99.0.50"), netip.MustParseAddr("fd99::50")}
}

// Application is the account that applications have.
func (l *Layout) Application() (user, password string) { return appUser, l.Secrets.App }

// DirectAddress is where clients reach a node's server under its host's own
// address.
func (l *Layout) DirectAddress(node string) string {
	return fmt.Sprintf("%s:%d", l.address(node), Port)
}

// leases are those of the profiles.
var leases = map[string]time.Duration{"short": 350 * time.Millisecond, "fast": 750 * time.Millisecond,
	"balanced": 2 * time.Second, "wan": 10 * time.Second}

// Lease is the length of the lease that the lab's agents have.
func (l *Layout) Lease() time.Duration { return leases[l.Profile] }

// modeOf is the mode that a node's agent runs in.
func (l *Layout) modeOf(node string) cluster.Mode {
	if m, set := l.Modes[node]; set {
		return m
	}
	if l.Observe {
		return cluster.ModeObserve
	}
	return cluster.ModeActive
}

// observes reports whether any agent of the lab only observes.
func (l *Layout) observes() bool {
	return slices.ContainsFunc(l.Nodes(), func(n string) bool { return l.modeOf(n) == cluster.ModeObserve })
}
