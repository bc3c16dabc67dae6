package importer

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// place stands in the configuration where something is missing. No key takes it.
const place = "FILL-IN"

// finish lays what the person said over the draft, and writes the configuration.
func (d *draft) finish(files []string) Import {
	for _, n := range d.known.Nodes {
		d.join(n)
	}
	d.name()
	d.callHosts()
	d.judgeHosts()
	for _, a := range d.known.Addresses {
		d.address(address{ip: a.Address, device: a.Interface})
	}
	d.withoutAddressScripts()
	d.adoptReplicationAccount()

	missing := d.missing()
	text := d.text(files)
	_, found := config.Parse("", text)
	for _, f := range found.Errors() {
		f.Line = 0 // of a text that the person has not seen
		if !strings.Contains(f.Problem, place) && !slices.ContainsFunc(missing, func(m config.Finding) bool { return m.Key == f.Key }) {
			missing = append(missing, f)
		}
	}
	return Import{Text: text, Settings: d.settings, Missing: missing, Secrets: d.secrets}
}

// join adds a node that the person named to what the files tell of it.
func (d *draft) join(said config.Node) {
	i := slices.IndexFunc(d.nodes, func(n *node) bool {
		return n.ip == said.Address || strings.EqualFold(n.host, string(said.Name)) || nameOf(n.host) == string(said.Name)
	})
	if i < 0 {
		d.nodes = append(d.nodes, &node{})
		i = len(d.nodes) - 1
	}
	n := d.nodes[i]
	n.name, n.ip, n.role = string(said.Name), said.Address, said.Role
	if said.Site != "" {
		n.site = said.Site
	}
}

var nameShape = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

// nameOf makes a name of what somebody called a host or a cluster; empty if it is none.
func nameOf(text string) string {
	if _, err := netip.ParseAddr(text); err == nil {
		return ""
	}
	name, _, _ := strings.Cut(text, ".")
	name = strings.ToLower(strings.NewReplacer("_", "-", " ", "-").Replace(strings.TrimSpace(name)))
	if !nameShape.MatchString(name) {
		return ""
	}
	return name
}

// name gives every node a name: that of its host, or the next one of db1, db2 and so on.
func (d *draft) name() {
	taken := func(name string) bool {
		return slices.ContainsFunc(d.nodes, func(n *node) bool { return n.name == name })
	}
	for i, n := range d.nodes {
		if name := nameOf(n.host); n.name == "" && !taken(name) {
			n.name = name
		}
		for next := i + 1; n.name == ""; next++ {
			if name := fmt.Sprintf("db%d", next); !taken(name) {
				n.name, d.named = name, true
			}
		}
	}
}

// judgeHosts applies what the old files say of hosts by patterns.
func (d *draft) judgeHosts() {
	for _, n := range d.nodes {
		host := n.host
		if host == "" {
			host = n.name
		}
		n.never = n.never || slices.ContainsFunc(d.never, func(p *regexp.Regexp) bool { return p.MatchString(host) })
		if d.sites == nil || n.site != "" {
			continue
		}
		if found := d.sites.FindStringSubmatch(host); len(found) > 1 {
			n.site = found[1]
		}
	}

	// The files may not know the hosts that they mean.
	idle := func(key, why string, has func(*node) bool) {
		for i, s := range d.settings {
			if s.Key == key && strings.HasSuffix(s.Name, "Pattern") || s.Key == key && strings.HasSuffix(s.Name, "Filters") {
				if !slices.ContainsFunc(d.nodes, has) {
					d.settings[i].Became, d.settings[i].Key, d.settings[i].Why = NoEqual, "", "no node's name fits: "+why
				}
			}
		}
	}
	idle("nodes[].never", "write never: true at the nodes that are meant", func(n *node) bool { return n.never })
	idle("nodes[].site", "say --data NAME=ADDRESS@SITE", func(n *node) bool { return n.site != "" })
}

// address adds a virtual address once.
func (d *draft) address(a address) {
	i := slices.IndexFunc(d.adrs, func(b address) bool { return b.ip == a.ip })
	switch {
	case i < 0:
		d.adrs = append(d.adrs, a)
	case a.device != "":
		d.adrs[i].device = a.device
	}
}

// withoutAddressScripts turns scripts off that would move the addresses which Baton moves.
func (d *draft) withoutAddressScripts() {
	for i, h := range d.hooks {
		moves := len(d.adrs) > 0 && strings.HasPrefix(h.from, "master_ip_") ||
			slices.ContainsFunc(d.adrs, func(a address) bool { return strings.Contains(strings.Join(h.args, " "), a.ip.String()) })
		if moves && h.off == "" {
			d.hooks[i].off = "Baton moves the addresses itself, and two that do would fight"
		}
	}
}

// missing is everything that nobody has said.
func (d *draft) missing() config.Findings {
	var found config.Findings
	add := func(key, what, mend string) {
		found = append(found, config.Finding{Key: key, Problem: what, Remedy: mend, Severity: config.Error})
	}
	if d.clusterName() == "" {
		add("cluster", "no file names the cluster", "give it a name, such as --cluster shop")
	}

	voters := 0
	for i, n := range d.nodes {
		voters++
		if !n.ip.IsValid() {
			add(fmt.Sprintf("nodes[%d].address", i), "no file has the address of "+n.name,
				fmt.Sprintf("say --data %s=ADDRESS", n.name))
		}
	}
	data := slices.ContainsFunc(d.nodes, func(n *node) bool { return n.role != cluster.WitnessRole })
	switch {
	case !data:
		add("nodes", "no file names the servers", "name each, such as --data db1=10.77.0.11")
	case voters < 3:
		add("nodes", fmt.Sprintf("%d hosts have no majority when one is lost", voters),
			"add a third: --data NAME=ADDRESS, or --witness NAME=ADDRESS for one without a server, such as that of the old manager")
	}
	for i, a := range d.adrs {
		if a.device == "" {
			add(fmt.Sprintf("addresses[%d].interface", i), fmt.Sprintf("no file has the interface of %s", a.ip),
				fmt.Sprintf("say --address %s@INTERFACE", a.ip))
		}
	}
	return found
}

// clusterName is the cluster's name; empty if it is not known.
func (d *draft) clusterName() string {
	if d.known.Cluster != "" {
		return d.known.Cluster
	}
	return d.cluster
}
