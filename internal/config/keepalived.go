package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// KeepalivedOptions holds the operator's settings for a keepalived instance that manages a VIP
// instead of Baton.
type KeepalivedOptions struct {
	Addresses      []netip.Prefix
	Interface      string
	RouterID       int
	AdvertInterval time.Duration // the VRRP advertisement interval
	Program        string        // the path of the baton binary
}

// KeepalivedConfig generates the keepalived configuration for this node. With it, Baton decides
// which node holds the VIPs, and keepalived moves them.
func (c *Config) KeepalivedConfig(k KeepalivedOptions) (string, error) {
	switch {
	case c.IsWitness():
		return "", fmt.Errorf("%s is a witness and has no database server for a VIP to point to", c.Node)
	case len(k.Addresses) == 0:
		return "", fmt.Errorf("no address is specified: give one with its prefix length, such as 10.77.0.60/24")
	case k.Interface == "":
		return "", fmt.Errorf("no interface is specified")
	case k.RouterID < 1 || k.RouterID > 255:
		return "", fmt.Errorf("%d is not a valid virtual router ID: use a number from 1 to 255 that is unique in the network", k.RouterID)
	case k.AdvertInterval < 10*time.Millisecond || k.AdvertInterval > 40*time.Second:
		return "", fmt.Errorf("invalid advertisement interval %s: VRRP supports 10ms to 40s", k.AdvertInterval)
	}

	for _, a := range k.Addresses {
		if slices.ContainsFunc(c.Addresses, func(own Address) bool { return own.Address == a.Addr() }) {
			return "", fmt.Errorf("%s is listed in addresses:, so both Baton and keepalived would move it; remove it from addresses:", a.Addr())
		}
	}

	// A VRRP instance uses one address family. Addresses of the other family move with it but are
	// not advertised.
	family, peers := c.Self().Address, c.keepalivedPeers()
	var main, excluded []string
	for _, a := range k.Addresses {
		line := fmt.Sprintf("%s dev %s", a, k.Interface)
		if a.Addr().Is4() == family.Is4() {
			main = append(main, line)
		} else {
			excluded = append(excluded, line)
		}
	}

	if len(main) == 0 { // no VIP is of the nodes' address family: use VRRP multicast
		main, excluded, peers = excluded, nil, nil
	}
	var b strings.Builder
	fmt.Fprintf(&b, keepalivedHeader, c.Node, c.Cluster, k.Program, c.Socket(), c.Cluster, k.Interface,
		k.RouterID, k.AdvertInterval.Seconds())
	if len(peers) > 0 {
		fmt.Fprintf(&b, "    unicast_src_ip %s\n", family)
	}
	writeKeepalivedBlock(&b, "unicast_peer", peers)
	writeKeepalivedBlock(&b, "virtual_ipaddress", main)
	writeKeepalivedBlock(&b, "virtual_ipaddress_excluded", excluded)
	b.WriteString("    track_script {\n        baton_primary\n    }\n}\n")
	return b.String(), nil
}

const keepalivedHeader = `# keepalived on %s, for cluster %s: Baton decides who has the address and keeps
# everybody else's clients out; keepalived moves it. Made by "baton config keepalived".
global_defs {
    script_user root
    enable_script_security
    vrrp_version 3
    vrrp_garp_master_repeat 5
    vrrp_garp_master_refresh 10
}
vrrp_script baton_primary {
    script "%s check primary --socket %s --timeout 900ms"
    interval 1
    timeout 1
    fall 1
    rise 1
    init_fail
}
vrrp_instance baton_%s {
    state BACKUP
    interface %s
    virtual_router_id %d
    priority 100
    advert_int %g
`

// keepalivedPeers returns the addresses of the other nodes that can hold the VIP.
func (c *Config) keepalivedPeers() []string {
	var peers []string
	for _, n := range c.Nodes {
		if n.Role == cluster.DataRole && n.Name != c.Node {
			peers = append(peers, n.Address.String())
		}
	}
	return peers
}

// writeKeepalivedBlock writes a named block with the given lines. It writes nothing if there are no
// lines.
func writeKeepalivedBlock(b *strings.Builder, name string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(b, "    %s {\n        %s\n    }\n", name, strings.Join(lines, "\n        "))
	}
}
