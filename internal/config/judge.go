package config

import (
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// judge finds what each value alone does not show: combinations that cannot
// work, or not as a person may think.
func (l *loader) judge() {
	l.judgeValues()
	l.judgeNames()
	l.judgeMembers()
	l.judgeRoles()
	l.judgeSites()
	l.judgeLossOfSite()
	l.judgeStore()
	l.judgeServers()
	l.judgeAddresses()
	l.judgeEndpoints()
	l.judgeHooks()
	l.judgeNotify()
	l.judgeDurability()
	l.judgeLease()
	l.judgeWaits()
	l.judgeDetection()
	l.judgeHealth()
	l.judgePreheat()
	l.judgeHTTP()
	l.judgeEncryption()
	l.judgeInlineCredentials()
	l.judgeDNS()
	if r := l.cfg.Rejoin; l.cfg.Server.Flavor == MySQL {
		for key, m := range map[string]cluster.RejoinMethod{"rejoin.acknowledged": r.Acknowledged,
			"rejoin.unacknowledged": r.Unacknowledged} {
			if m == cluster.RejoinRewind {
				l.report(key, "MySQL cannot undo transactions", "use reclone or hold")
			}
		}
	}
}

// maxSocket is how long the path of a unix socket may be: sun_path of unix(7)
// has room for 107 bytes and the final zero.
const maxSocket = 107

func (l *loader) judgeNames() {
	c := l.cfg
	if _, ok := c.NodeNamed(c.Node); c.Node != "" && !ok && len(c.Nodes) > 0 {
		l.oneOf("node", string(c.Node), "is none of nodes:", c.nodeNames())
	}
	if s := c.Socket(); len(s) > maxSocket {
		l.report("run_dir", fmt.Sprintf("%s is too long for a unix socket, by %d bytes", s, len(s)-maxSocket),
			"choose a shorter directory")
	}
	for path, dir := range map[string]string{"data_dir": c.DataDir, "run_dir": c.RunDir} {
		if filepath.Clean(dir) == "/" {
			l.report(path, "is the root of the file system", "give Baton a directory of its own")
		}
	}
}

// judgeMembers: how many there are, and whether they differ.
func (l *loader) judgeMembers() {
	c := l.cfg
	data := len(c.nodeNames(cluster.DataRole))
	switch n := len(c.Nodes); {
	case n == 0:
	case n == 1:
		l.report("nodes", "one node has nobody to take over", "three are the least: two with a server, and a witness")
	case n == 2:
		l.report("nodes", "two voters have no majority when one is lost",
			"add a third node, which may be a witness: - {name: w1, role: witness, address: …}")
	case data < 2:
		l.report("nodes", fmt.Sprintf("%d of %d nodes have a server, so nobody can take over", data, n),
			"give at least two of them role: data")
	case n%2 == 0:
		l.warn("nodes", fmt.Sprintf("%d voters survive no more losses than %d would", n, n-1),
			"add a witness, or leave one out")
	case n > 7:
		l.warn("nodes", fmt.Sprintf("%d voters make every renewal of the lease wait for %d of them", n, n/2+1),
			"three or five are plenty; split the cluster, or use an external store")
	}

	for i, n := range c.Nodes {
		switch {
		case n.Address.IsUnspecified(), n.Address.IsMulticast():
			l.report(at("nodes", i, "address"), fmt.Sprintf("%s is no address of a host", n.Address),
				"give the address that the other nodes reach it at")
		case n.Address.IsLoopback():
			l.warn(at("nodes", i, "address"), fmt.Sprintf("%s is reached from its own host only", n.Address),
				"give the address that the other nodes reach it at")
		case n.Address.IsLinkLocalUnicast():
			l.report(at("nodes", i, "address"), fmt.Sprintf("%s means nothing without an interface", n.Address),
				"give an address that is valid on the whole network")
		}
	}
}

func (l *loader) judgeRoles() {
	var data, able []cluster.NodeName
	for i, n := range l.cfg.Nodes {
		if n.Role == cluster.DataRole {
			data = append(data, n.Name)
			if !n.Never {
				able = append(able, n.Name)
			}
			continue
		}
		for _, k := range []struct {
			key string
			set bool
		}{{"server", n.Server != nil}, {"prefer", n.Prefer != 0}, {"never", n.Never}} {
			if k.set {
				l.report(at("nodes", i, k.key), "a witness has no server", "remove it, or make the node role: data")
			}
		}
	}

	switch {
	case len(data) < 2:
	case len(able) == 0:
		l.report("nodes", "every data node is marked never, so nobody may be primary",
			"remove never: true from at least two of them")
	case len(able) == 1:
		l.warn("nodes", fmt.Sprintf("all data nodes but %s are marked never, so nobody may take over from it", able[0]),
			"remove never: true from another one")
	}
}

func (l *loader) judgeSites() {
	c := l.cfg
	used := map[string]bool{}
	for i, n := range c.Nodes {
		used[n.Site] = true
		if n.Site == "" || len(c.Sites) == 0 || slices.Contains(c.Sites, n.Site) {
			continue
		}
		mend := "add it to sites:, or use " + orList(c.Sites)
		if near, ok := nearest(n.Site, c.Sites); ok {
			mend = fmt.Sprintf("did you mean %s?", near)
		}
		l.report(at("nodes", i, "site"), fmt.Sprintf("%q is none of sites:", n.Site), mend)
	}

	for i, s := range c.Sites {
		switch {
		case s == "":
			l.report(at("sites", i, ""), "a site needs a name", "remove it")
		case !used[s]:
			l.warn(at("sites", i, ""), fmt.Sprintf("no node is in site %q", s), "remove it, or give a node site: "+s)
		}
	}
}

// judgeLossOfSite: whether the others could go on without a site.
func (l *loader) judgeLossOfSite() {
	all := len(l.cfg.Nodes)
	nodes := map[string]int{}
	var able []string // the sites of the servers that may be primary
	for _, n := range l.cfg.Nodes {
		nodes[n.Site]++
		if n.Role == cluster.DataRole && !n.Never {
			able = append(able, n.Site)
		}
	}

	if len(nodes) < 2 || all < 3 {
		return
	}
	if len(able) > 1 && len(slices.Compact(able)) == 1 {
		l.warn("nodes", fmt.Sprintf("only %s has servers that may be primary, so nobody takes over when it is lost",
			siteInWords(able[0])), "give another site a data node")
	}
	if l.cfg.Store.External() {
		return // its members are elsewhere
	}
	for _, s := range slices.Sorted(maps.Keys(nodes)) {
		left := all - nodes[s]
		if left > all/2 {
			continue
		}
		mend := fmt.Sprintf("have at most %d of %d nodes in one site", (all-1)/2, all)
		if 2*nodes[s] <= all {
			mend = "add a witness in another site: - {name: w1, role: witness, site: …, address: …}"
		}
		l.warn("nodes", fmt.Sprintf("when %s is lost, %d of %d nodes are left, which is no majority: nobody can write then",
			siteInWords(s), left, all), mend)
	}
}

func siteInWords(s string) string {
	if s == "" {
		return "the site of the nodes without site:"
	}
	return "site " + s
}

func (l *loader) judgeStore() {
	s := l.cfg.Store
	if !s.External() {
		for _, key := range []string{"ca", "cert", "key"} {
			if path := "store.tls." + key; l.said(path) {
				l.report(path, "is for an external store, and there are no endpoints",
					"add store.endpoints, or use tls: for the embedded one")
			}
		}

		for _, key := range []string{"user", "password_file"} {
			if path := "store." + key; l.said(path) {
				l.report(path, "is for an external store, and there are no endpoints", "add store.endpoints, or remove it")
			}
		}

		if p := l.cfg.PeerLink.Port; p == s.PeerPort {
			l.report("peer.port", fmt.Sprintf("the embedded store uses %d too", p), "change it, or store.peer_port")
		}
		l.judgeElection(s)
		return
	}

	for _, key := range []string{"peer_port", "heartbeat", "election"} {
		if path := "store." + key; l.said(path) {
			l.report(path, "is for the embedded store, and endpoints name an external one",
				"remove it, or remove store.endpoints")
		}
	}

	encrypted := false
	for i, e := range s.Endpoints {
		path := at("store.endpoints", i, "")
		u, err := url.Parse(e)
		switch {
		case err != nil || u.Hostname() == "" || u.Port() == "" || u.Path != "" || u.Scheme != "http" && u.Scheme != "https":
			l.report(path, fmt.Sprintf("%q is no endpoint", redacted(e)), "write it like https://10.0.0.1:2379")
		case u.User != nil:
			l.report(path, "an endpoint with a password in it would be shown to everybody",
				"write it without; use store.user and store.password_file")
		case u.Scheme == "http":
			l.warn(path, fmt.Sprintf("what goes to %s can be read and changed on the way", u.Host), "use https:// and store.tls")
		default:
			encrypted = true
		}
	}

	l.together("store.user", s.User, s.PasswordFile, "a user and its password belong together",
		"give both store.user and store.password_file, or neither")
	l.together("store.tls", s.TLS.Cert, s.TLS.Key, "a certificate and its key belong together",
		"give both store.tls.cert and store.tls.key, or neither")
	if !encrypted && s.TLS != (TLS{}) {
		l.report("store.tls", "no endpoint is encrypted", "write the endpoints with https://, or remove store.tls")
	}
}

func (l *loader) judgeElection(s Store) {
	if s.Election < 5*s.Heartbeat {
		l.report("store.election", fmt.Sprintf("%s is less than five heartbeats of %s",
			Short(s.Election), Short(s.Heartbeat)),
			fmt.Sprintf("write at least %s, or a shorter heartbeat", Short(5*s.Heartbeat)))
		return
	}
	// An election takes up to twice its timeout; the lease, last renewed before
	// it, should outlive it.
	if need := 2*s.Election + l.cfg.Timing.Renew + l.cfg.Timing.Call; need > l.cfg.Timing.inStore() {
		l.warn("store.election", fmt.Sprintf("when the store's leader is lost, its election of up to %s can outlast the lease of %s", Short(2*s.Election), Short(l.cfg.Timing.Lease)),
			fmt.Sprintf("write at most %s, or a lease of at least %s",
				Short(max(0, (l.cfg.Timing.Lease-l.cfg.Timing.Renew-l.cfg.Timing.Call)/2).Truncate(time.Millisecond)),
				Short(need)))
	}
}
