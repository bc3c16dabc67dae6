package network

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/baton-db/baton/test/lab/process"
)

// firstSiteNetwork is the network number of the first site.
const firstSiteNetwork = 11

// The prefixes that contain all networks of a lab.
const allIPv4, allIPv6 = "10.77.0.0/16", "fd77::/16"

// SiteNetwork returns the network number of the site with the given index, which starts at 0.
func SiteNetwork(index int) int { return firstSiteNetwork + index }

// gateway returns the site router's interface in a network.
func gateway(network int) Host { return Host{Number: 1, Network: network} }

// subnets returns the IPv4 and IPv6 subnets of a network.
func subnets(network int) (v4, v6 netip.Prefix) {
	h := Host{Network: network}
	return netip.PrefixFrom(h.IPv4(), 24), netip.PrefixFrom(h.IPv6(), 64)
}

// siteRoutes returns the ip(8) commands that route a host's packets for the lab's other networks to
// the site router.
func siteRoutes(h Host) []string {
	via := gateway(h.Network)
	return []string{"route add " + allIPv4 + " via " + via.IPv4().String(), "route add " + allIPv6 + " via " + via.IPv6().String()}
}

// AddSiteRouter creates a bridge for each site, and a host that routes between the sites and the
// main network.
func (n Network) AddSiteRouter(ctx context.Context, name string, sites int) error {
	if err := process.Run(ctx, "ip", "netns", "add", n.Namespace(name)); err != nil {
		return err
	}
	// Delayed packets arrive on the TUN device, which is not the route to their source.
	if err := n.Sysctl(ctx, name, append([]string{"net.ipv4.conf.default.rp_filter=0"}, routerSysctls...)...); err != nil {
		return err
	}
	for i, number := range routedNetworks(sites) {
		h := gateway(number)
		h.Name, h.IsRouter = name, true
		port := fmt.Sprintf("r-%d", number)
		var commands []string
		if number != 0 {
			commands = addBridge(number)
		}
		commands = append(commands, fmt.Sprintf("link set %s master %s up", port, bridgeName(number)))
		if err := n.connectVeth(ctx, h, fmt.Sprintf("eth%d", i), n.switchNamespace(), port, commands...); err != nil {
			return err
		}
	}
	return nil
}

// routedNetworks returns the networks of the site router, in the order of its interfaces.
func routedNetworks(sites int) []int {
	all := []int{0}
	for i := range sites {
		all = append(all, SiteNetwork(i))
	}
	return all
}

// RouteThroughRelay makes the site router send every packet that it forwards to a TUN device. The
// packets are lost until a Relay runs on the router.
func (n Network) RouteThroughRelay(ctx context.Context, router string, sites int) error {
	if err := n.RunIP(ctx, router, "tuntap add dev "+relayDevice+" mode tun", "link set "+relayDevice+" txqueuelen 10000 up",
		"route add "+allIPv4+" dev "+relayDevice+" table 100", "route add "+allIPv6+" dev "+relayDevice+" table 100"); err != nil {
		return err
	}
	for _, family := range []string{"-4", "-6"} {
		for i := range routedNetworks(sites) {
			if err := process.Run(ctx, "ip", family, "-n", n.Namespace(router), "rule", "add", "iif", fmt.Sprintf("eth%d", i), "table", "100"); err != nil {
				return err
			}
		}
	}
	return nil
}

// DropRouted drops the packets from one network to another, in that direction only.
func DropRouted(from, to int) DropRules {
	from4, from6 := subnets(from)
	to4, to6 := subnets(to)
	return DropRules{[]string{
		fmt.Sprintf("ip saddr %s ip daddr %s drop", from4, to4),
		fmt.Sprintf("ip6 saddr %s ip6 daddr %s drop", from6, to6),
	}}
}

// DropNetwork drops all packets from, to and within a network. The router then sends no ICMP errors
// for the network's hosts, as if it had failed with them.
func DropNetwork(number int) DropRules {
	v4, v6 := subnets(number)
	return DropRules{[]string{
		fmt.Sprintf("ip saddr %s drop", v4), fmt.Sprintf("ip daddr %s drop", v4),
		fmt.Sprintf("ip6 saddr %s drop", v6), fmt.Sprintf("ip6 daddr %s drop", v6),
	}}
}
