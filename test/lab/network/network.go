// Package network creates the hosts of a lab from network namespaces. One namespace contains a
// bridge and acts as the switch. The hosts connect to it with veth pairs.
//
// The package never changes the machine's own network, and a lab has no route to the outside. It
// removes only namespaces that have the lab's prefix.
package network

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/baton-db/baton/test/lab/process"
)

// A Host is a machine in the lab. Its main network interface is eth0.
type Host struct {
	Name     string
	Number   int  // last byte of the host's addresses, 1 to 254
	Network  int  // 0 for the main switch, 1 for behind the router, ClientNet, or a SiteNetwork
	IsRouter bool // forwards packets between the main switch and network 1
	// HasSecondInterface is true if the host also has the interface eth1 in ClientNet.
	HasSecondInterface bool
	// UsesSiteRouter is true if the host reaches other networks through the router of AddSiteRouter.
	UsesSiteRouter bool
}

// ClientNet is the number of the optional separate network for clients.
const ClientNet = 2

// SecondInterface returns a Host that has the addresses of this host's second interface.
func (h Host) SecondInterface() Host { return Host{Name: h.Name, Number: h.Number, Network: ClientNet} }

// IPv4 returns the host's IPv4 address.
func (h Host) IPv4() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, byte(h.Network), byte(h.Number)})
}

// IPv6 returns the host's IPv6 address.
func (h Host) IPv6() netip.Addr {
	a := netip.MustParseAddr("fd77::").As16()
	a[3], a[15] = byte(h.Network), byte(h.Number)
	return netip.AddrFrom16(a)
}

// MAC returns the hardware address of the host's network interface.
func (h Host) MAC() string { return fmt.Sprintf("02:00:0a:4d:%02x:%02x", h.Network, h.Number) }

// A Network consists of the hosts and the switch of one lab.
type Network struct {
	Prefix string // prefix of all namespace names, such as "baton-lab-"
}

const switchName = "sw"

// Namespace returns the name of a host's network namespace.
func (n Network) Namespace(host string) string { return n.Prefix + host }

func (n Network) switchNamespace() string { return n.Prefix + switchName }

// switchPort returns the name of a host's port on the switch.
func switchPort(host string) string { return "p-" + host }

// clientPort returns the name of the switch port for a host's second interface.
func clientPort(host string) string { return "c-" + host }

// bridgeName returns the name of the bridge for a network number.
func bridgeName(number int) string { return fmt.Sprintf("br%d", number) }

// Build creates the switch namespace and its bridges.
func (n Network) Build(ctx context.Context) error {
	sw := n.switchNamespace()
	if err := process.Run(ctx, "ip", "netns", "add", sw); err != nil {
		return err
	}
	return runIPBatch(ctx, sw, slices.Concat([]string{"link set lo up"}, addBridge(0), addBridge(ClientNet)))
}

// addBridge returns the ip(8) commands that create the bridge of a network.
func addBridge(number int) []string {
	name := bridgeName(number)
	return []string{"link add " + name + " type bridge stp_state 0 forward_delay 0 mcast_snooping 0", "link set " + name + " up"}
}

// routerSysctls holds the kernel settings that turn a host into a router. They must be applied
// before the host has links. Duplicate address detection is off, so that the router can resolve
// IPv6 neighbors from the first packet.
var routerSysctls = []string{"net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
	"net.ipv6.conf.default.accept_dad=0", "net.ipv4.conf.all.rp_filter=0",
	"net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.default.send_redirects=0"}

// AddHost creates a host and connects it to the network. A host in network 1 connects to the
// router, which must already exist.
func (n Network) AddHost(ctx context.Context, h Host) error {
	if err := process.Run(ctx, "ip", "netns", "add", n.Namespace(h.Name)); err != nil {
		return err
	}
	if h.IsRouter {
		if err := n.Sysctl(ctx, h.Name, routerSysctls...); err != nil {
			return err
		}
	}

	if h.Network == 1 {
		return n.connectVeth(ctx, h, "eth0", n.Namespace("rt"), "eth1", "link set eth1 up", "addr add 10.77.1.1/24 dev eth1",
			"addr add fd77:1::1/64 dev eth1 nodad")
	}
	join := fmt.Sprintf("link set %s master %s up", switchPort(h.Name), bridgeName(h.Network))
	if err := n.connectVeth(ctx, h, "eth0", n.switchNamespace(), switchPort(h.Name), join); err != nil || !h.HasSecondInterface {
		return err
	}
	join = fmt.Sprintf("link set %s master %s up", clientPort(h.Name), bridgeName(ClientNet))
	return n.connectVeth(ctx, h.SecondInterface(), "eth1", n.switchNamespace(), clientPort(h.Name), join)
}

// connectVeth connects a host's interface to a port in the namespace far with a veth pair, and then
// runs farCommands in that namespace.
func (n Network) connectVeth(ctx context.Context, h Host, card, far, farPort string, farCommands ...string) error {
	if err := process.Run(ctx, "ip", "link", "add", farPort, "netns", far, "type", "veth", "peer", "name",
		card, "netns", n.Namespace(h.Name)); err != nil {
		return err
	}
	here := []string{
		"link set lo up",
		fmt.Sprintf("link set %s address %s up", card, h.MAC()),
		fmt.Sprintf("addr add %s/24 dev %s", h.IPv4(), card),
		fmt.Sprintf("addr add %s/64 dev %s nodad", h.IPv6(), card),
	}

	switch {
	case h.IsRouter, h.Network == ClientNet:
	case h.UsesSiteRouter:
		here = append(here, siteRoutes(h)...)
	case h.Network != 0:
		here = append(here, "route add default via 10.77.1.1", "route add ::/0 via fd77:1::1")
	default:
		here = append(here, "route add 10.77.1.0/24 via 10.77.0.1", "route add fd77:1::/64 via fd77::1")
	}

	if err := n.RunIP(ctx, h.Name, here...); err != nil {
		return err
	}
	return runIPBatch(ctx, far, farCommands)
}

// Sysctl changes settings of a host's kernel, such as net.ipv4.ip_forward=1.
func (n Network) Sysctl(ctx context.Context, host string, settings ...string) error {
	if len(settings) == 0 {
		return nil
	}
	return process.Run(ctx, "ip", append([]string{"netns", "exec", n.Namespace(host), "sysctl", "-qw"}, settings...)...)
}

// RemoveHost disconnects a host and deletes its namespace, including its addresses, firewall rules
// and connections. It is idempotent.
func (n Network) RemoveHost(ctx context.Context, host string) error {
	names, err := n.Namespaces(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(names, n.Namespace(host)) {
		return nil
	}

	// Delete the veth pairs first. The namespace exists for as long as a process is inside it, and
	// it would otherwise stay connected.
	for _, p := range []string{switchPort(host), clientPort(host)} {
		cable := exec.CommandContext(ctx, "ip", "-n", n.switchNamespace(), "link", "del", p)
		if out, err := cable.CombinedOutput(); err != nil && !bytes.Contains(out, []byte("Cannot find device")) {
			return fmt.Errorf("delete the veth link of %s: %w: %s", host, err, bytes.TrimSpace(out))
		}
	}
	return process.Run(ctx, "ip", "netns", "del", n.Namespace(host))
}

// InterfaceFor returns the name of the node interface whose network contains the address.
func InterfaceFor(a netip.Addr) string {
	b := a.AsSlice()
	if len(b) == 4 && b[2] == ClientNet || len(b) == 16 && b[3] == ClientNet {
		return "eth1"
	}
	return "eth0"
}

// AddAddress adds an IP address to a host.
func (n Network) AddAddress(ctx context.Context, host string, a netip.Addr) error {
	args := []string{"-n", n.Namespace(host), "addr", "add", netip.PrefixFrom(a, a.BitLen()).String(), "dev", InterfaceFor(a)}
	if a.Is6() {
		args = append(args, "nodad")
	}
	return process.Run(ctx, "ip", args...)
}

// RemoveAddress removes an IP address that AddAddress added.
func (n Network) RemoveAddress(ctx context.Context, host string, a netip.Addr) error {
	return process.Run(ctx, "ip", "-n", n.Namespace(host), "addr", "del",
		netip.PrefixFrom(a, a.BitLen()).String(), "dev", InterfaceFor(a))
}

// HasAddress reports whether a host has an IP address. It returns false if the host does not exist.
func (n Network) HasAddress(ctx context.Context, host string, a netip.Addr) (bool, error) {
	names, err := n.Namespaces(ctx)
	if err != nil || !slices.Contains(names, n.Namespace(host)) {
		return false, err
	}
	out, err := exec.CommandContext(ctx, "ip", "-n", n.Namespace(host), "-o", "addr", "show", "to", a.String()).Output()
	if err != nil {
		return false, fmt.Errorf("check for address %s on %s: %w", a, host, err)
	}
	return len(bytes.TrimSpace(out)) > 0, nil
}

// SetPort sets the host's switch port up or down. The host detects the change of carrier.
func (n Network) SetPort(ctx context.Context, host string, up bool) error {
	return n.setPortState(ctx, switchPort(host), up)
}

// SetClientPort sets the switch port of the host's second interface, in ClientNet, up or down.
func (n Network) SetClientPort(ctx context.Context, host string, up bool) error {
	return n.setPortState(ctx, clientPort(host), up)
}

func (n Network) setPortState(ctx context.Context, port string, up bool) error {
	state := "down"
	if up {
		state = "up"
	}
	return process.Run(ctx, "ip", "-n", n.switchNamespace(), "link", "set", port, state)
}

// Namespaces returns the existing namespaces of the lab.
func (n Network) Namespaces(ctx context.Context) ([]string, error) {
	out, err := exec.CommandContext(ctx, "ip", "netns", "list").Output()
	if err != nil {
		return nil, fmt.Errorf("list network namespaces: %w", err)
	}
	var names []string
	for line := range strings.Lines(string(out)) {
		if name, _, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(name, n.Prefix) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Remove deletes all namespaces of the lab. It is idempotent.
func (n Network) Remove(ctx context.Context) error {
	names, err := n.Namespaces(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := process.Run(ctx, "ip", "netns", "del", name); err != nil {
			return err
		}
	}
	return nil
}

// OutgoingInterface returns the interface through which a host sends packets to the address.
func (n Network) OutgoingInterface(ctx context.Context, host string, a netip.Addr) (card string, err error) {
	return n.queryIPField(ctx, host, "dev", "route", "get", a.String())
}

// NeighborMAC returns the MAC address in the host's neighbor table for an IP address.
func (n Network) NeighborMAC(ctx context.Context, host string, a netip.Addr) (mac string, err error) {
	return n.queryIPField(ctx, host, "lladdr", "neigh", "show", "to", a.String(), "dev", "eth0")
}

// PinNeighbor makes the host's neighbor entry for an address permanent, so that the host ignores
// later announcements.
func (n Network) PinNeighbor(ctx context.Context, host string, a netip.Addr) error {
	mac, err := n.NeighborMAC(ctx, host, a)
	if err != nil {
		return err
	}
	return n.RunIP(ctx, host, fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent", a, mac))
}

// queryIPField runs ip(8) on a host and returns the word that follows keyword in the output.
func (n Network) queryIPField(ctx context.Context, host, keyword string, args ...string) (string, error) {
	command := strings.Join(args, " ")
	out, err := exec.CommandContext(ctx, "ip", append([]string{"-n", n.Namespace(host)}, args...)...).Output()
	if err != nil {
		return "", fmt.Errorf("on host %s, run ip %s: %w", host, command, err)
	}
	_, after, _ := strings.Cut(string(out), " "+keyword+" ")
	word, _, found := strings.Cut(after, " ")
	if !found {
		return "", fmt.Errorf("on host %s, run ip %s: the output %q has no field %s", host, command, out, keyword)
	}
	return word, nil
}

// RunIP runs ip(8) commands on a host.
func (n Network) RunIP(ctx context.Context, host string, commands ...string) error {
	if len(commands) == 0 {
		return nil
	}
	return runIPBatch(ctx, n.Namespace(host), commands)
}

// runIPBatch runs ip(8) commands in a namespace.
func runIPBatch(ctx context.Context, namespace string, commands []string) error {
	cmd := exec.CommandContext(ctx, "ip", "-n", namespace, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if err := process.RunCommand(cmd); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(commands, "; "), err)
	}
	return nil
}
