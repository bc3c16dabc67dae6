package endpointmgr

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/dbtls"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// kinds say how each kind of endpoint that this build has is opened, by the name of its
// block in the configuration.
func kinds() map[string]func(opening) (endpoint.Endpoint, error) {
	return map[string]func(opening) (endpoint.Endpoint, error){
		// Stores and configuration centres, and whatever else takes a request.
		"consul":    openConsul,
		"etcd":      openEtcdKey,
		"webhook":   openWebhook,
		"zookeeper": openZooKeeper,

		// Addresses that a vendor leads to one of its hosts.
		"aliyun_eip":       openAliyunEIP,
		"aliyun_havip":     openAliyunHAVIP,
		"aws_eip":          openElasticIP,
		"aws_route":        openAWSRoute,
		"aws_secondary_ip": openSecondaryIP,
		"tencent_havip":    openTencentHAVIP,

		// Names in DNS, on one's own servers and at vendors.
		"alidns":     openAliDNS,
		"cloudflare": openCloudflare,
		"dns":        openDNSName,
		"dnspod":     openDNSPod,
		"route53":    openRoute53,

		// Programs through which clients connect, and the file of any other.
		"haproxy":     openHAProxy,
		"mysqlrouter": openMySQLRouter,
		"nginx":       openNginx,
		"proxysql":    openProxySQL,
		"template":    openTemplate,

		// Ways to addresses that routers, or the clients' hosts, know.
		"bgp":   openBGP,
		"frr":   openFRR,
		"route": openRoutes,
	}
}

// opening is what an endpoint is made from.
type opening struct {
	config.Endpoint
	config *config.Config
	secret config.Secret // what its block's password file holds
	// neighbors are the passwords of the block's neighbours.
	neighbors []config.Secret
	log       *slog.Logger
	wall      func() time.Time
	serverTLS func(cluster.NodeName) *dbtls.Client
}

// note is the file in which the endpoint keeps what it has to know after a restart.
func (o opening) note() string {
	return filepath.Join(o.config.StateDir(), "endpoints", o.Name+".json")
}

// nodeOf is whose server has an address.
func (o opening) nodeOf(a netip.Addr) (cluster.NodeName, bool) {
	for _, n := range o.config.Nodes {
		if n.Role == cluster.DataRole && n.Address == a {
			return n.Name, true
		}
	}
	return "", false
}

// servers are the servers of all data nodes, for templates.
func (o opening) servers() []tmpl.Server {
	var all []tmpl.Server
	for _, n := range o.config.Nodes {
		if n.Role == cluster.DataRole {
			all = append(all, tmpl.Server{Node: n.Name, Address: n.Address, Port: o.config.ServerOf(n.Name).Port})
		}
	}
	return all
}

// isHere reports whether this host has an address.
func isHere(a netip.Addr) (bool, error) {
	have, err := net.InterfaceAddrs()
	if err != nil {
		return false, fmt.Errorf("look whether %s is on this host: %w", a, err)
	}
	return slices.ContainsFunc(have, func(h net.Addr) bool {
		p, err := netip.ParsePrefix(h.String())
		return err == nil && p.Addr().Unmap() == a
	}), nil
}
