package nginx

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// ServerParameters holds the optional parameters of the upstream's servers. With the zero value,
// the upstream has only the target's server, without parameters.
type ServerParameters struct {
	// Backup adds the servers of all other nodes as backup servers. This is unsafe for a database,
	// because nginx can then send requests to those servers without a decision by Baton.
	Backup       bool
	Weights      map[cluster.NodeName]int // a node without an entry gets no weight parameter
	FailureLimit *FailureLimit            // If it is nil, the defaults of nginx apply.
}

// FailureLimit defines when nginx stops using a server, and for how long.
type FailureLimit struct {
	MaxFails int
	Timeout  time.Duration // nginx's fail_timeout, in whole seconds
}

// upstreamTemplate returns the template of the file that nginx includes. The upstream block sets no
// balancing method, so nginx uses round robin. Round robin allows backup servers, whereas hash,
// ip_hash and random do not.
func upstreamTemplate(name string, o Options) string {
	server := o.Parameters.serverDirectiveTemplate()
	var b strings.Builder
	fmt.Fprintf(&b, "# Baton keeps this file (endpoint %s of cluster {{.Cluster}}): a change by hand is undone.\n", name)
	fmt.Fprintf(&b, "upstream %s {\n{{with .Primary}}%s;\n{{end}}", o.Upstream, server)
	if o.Parameters.Backup {
		fmt.Fprintf(&b, "{{range .Replicas}}%s backup;\n{{end}}", server)
	}
	return b.String() + "}\n"
}

// serverDirectiveTemplate returns the template of the server directive for a tmpl.Server, without
// the final semicolon.
func (p ServerParameters) serverDirectiveTemplate() string {
	var b strings.Builder
	b.WriteString("    server {{.HostPort}}")
	for _, node := range slices.Sorted(maps.Keys(p.Weights)) {
		fmt.Fprintf(&b, "{{if eq .Node %q}} weight=%d{{end}}", node, p.Weights[node])
	}
	if limit := p.FailureLimit; limit != nil {
		fmt.Fprintf(&b, " max_fails=%d fail_timeout=%ds", limit.MaxFails, limit.Timeout/time.Second)
	}
	return b.String()
}

// upstreamServers returns the servers of all nodes, with the port that nginx connects to.
func upstreamServers(o Options) []tmpl.Server {
	servers := slices.Clone(o.Servers)
	if o.Port != 0 {
		for i := range servers {
			servers[i].Port = o.Port
		}
	}
	return servers
}
