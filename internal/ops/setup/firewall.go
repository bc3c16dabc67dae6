package setup

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/hostfirewall"
	"github.com/baton-db/baton/internal/platform/shellquote"
)

// portsNeededByOtherNodes returns the TCP ports of a node to which the other nodes connect.
func portsNeededByOtherNodes(c *config.Config, n config.Node) []int {
	ports := []int{int(c.PeerLinkAddress(n).Port())}
	if !c.Store.IsExternal() {
		ports = append(ports, int(c.StorePeerAddress(n).Port()))
	}
	if n.Role != cluster.WitnessRole {
		ports = append(ports, c.ClientPorts(n.Name)...)
		if witness, isHosted := c.HostedWitness(); isHosted { // it can move to any data node
			ports = append(ports, int(c.PeerLinkAddress(witness).Port()), int(c.StorePeerAddress(witness).Port()))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// remoteNodes returns the nodes that run on other hosts. It returns nil if the configuration is not
// for this host, because then this host's network says nothing about the cluster.
func remoteNodes(c *config.Config) []config.Node {
	if !hostHasAddress(c.LocalNode().Address) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n config.Node) bool { return n.IsHosted() || n.Address.IsLoopback() || hostHasAddress(n.Address) })
}

// planFirewall reports the ports that firewalld or ufw closes to other nodes. With --open-firewall,
// it adds a step that opens these ports instead of reporting them.
func (p *plan) planFirewall(ctx context.Context) (found config.Findings) {
	if len(remoteNodes(p.cfg)) == 0 || !isInHostNetworkNamespace() {
		return nil
	}
	for _, firewall := range hostfirewall.DetectActiveFirewalls(ctx, hostfirewall.RunCommand) {
		found = append(found, p.planFirewallRules(firewall)...)
		found = append(found, p.checkClientAccess(firewall)...)
	}
	return found
}

func (p *plan) planFirewallRules(firewall hostfirewall.Firewall) config.Findings {
	var commands [][]string
	var nodes []string
	closedPorts, isCertain := map[int]bool{}, false
	for _, n := range remoteNodes(p.cfg) {
		from := firewallSourceOf(n.Address)
		closed := slices.DeleteFunc(portsNeededByOtherNodes(p.cfg, p.cfg.LocalNode()), func(port int) bool {
			verdict := firewall.EvaluateConnection(from, port)
			isCertain = isCertain || verdict == hostfirewall.Closed
			return verdict == hostfirewall.Open
		})
		for _, port := range closed {
			closedPorts[port] = true
		}
		if len(closed) > 0 {
			nodes, commands = append(nodes, string(n.Name)), append(commands, firewall.CommandsToOpenPorts(from, closed)...)
		}
	}
	if len(commands) == 0 {
		return nil
	}
	what := formatPorts(slices.Sorted(maps.Keys(closedPorts))) + " for " + strings.Join(nodes, ", ")
	if p.OpenFirewall {
		p.addStep("open "+what+" in "+firewall.Name()+": "+formatCommands(commands), func(ctx context.Context) error {
			for _, command := range commands {
				if _, err := hostfirewall.RunCommand(ctx, command...); err != nil {
					return err
				}
			}
			return nil
		})
		return nil
	}
	command := "setup"
	if p.joiningHost != nil {
		command = "join"
	}
	f := errorFinding(firewall.Name(), "it does not open "+what, "run `baton "+command+"` with --open-firewall, or run: "+formatCommands(commands))
	// Only warn if the ports may be open after all. Rules that firewalld or ufw does not show may
	// admit the nodes, and they do so if the cluster already runs.
	if !isCertain || p.isAgentRunning {
		f.Severity = config.Warning
	}
	return config.Findings{f}
}

// checkClientAccess warns about a client port that --open-firewall opens only for the nodes. Setup
// never opens the port for clients, because it does not know their addresses.
func (p *plan) checkClientAccess(firewall hostfirewall.Firewall) config.Findings {
	if p.cfg.IsWitness() || !p.OpenFirewall {
		return nil
	}
	anyHost := hostfirewall.RemoteHost{Address: netip.IPv6Unspecified(), Interface: firewallSourceOf(remoteNodes(p.cfg)[0].Address).Interface}
	if p.cfg.LocalNode().Address.Is4() {
		anyHost.Address = netip.IPv4Unspecified()
	}
	closed := slices.DeleteFunc(slices.Clone(p.cfg.ClientPorts(p.cfg.Node)), func(port int) bool { return firewall.EvaluateConnection(anyHost, port) == hostfirewall.Open })
	if len(closed) == 0 {
		return nil
	}
	example := strings.ReplaceAll(formatCommands(firewall.CommandsToOpenPorts(anyHost, closed)), anyHost.Address.String(), "NETWORK")
	return config.Findings{warningFinding(firewall.Name(), "--open-firewall opens "+formatPorts(closed)+" only for the nodes",
		"if no rule admits your clients yet, run: "+example)}
}

// firewallSourceOf returns the firewall source for a remote address: the address, and the local
// interface through which this host reaches it.
func firewallSourceOf(address netip.Addr) hostfirewall.RemoteHost {
	from := hostfirewall.RemoteHost{Address: address}
	if routes, err := netlink.RouteGet(address.AsSlice()); err == nil && len(routes) > 0 {
		if device, err := net.InterfaceByIndex(routes[0].LinkIndex); err == nil {
			from.Interface = device.Name
		}
	}
	return from
}

// isInHostNetworkNamespace reports whether this process runs in the host's network namespace, where
// the rules of firewalld or ufw apply. In another namespace, such as a test lab, they do not apply,
// but firewall-cmd would still report the host's rules.
func isInHostNetworkNamespace() bool {
	own, err := os.Readlink("/proc/self/ns/net")
	host, other := os.Readlink("/proc/1/ns/net")
	return err == nil && other == nil && own == host
}

func formatPorts(ports []int) string {
	var numbers []string
	for _, port := range ports {
		numbers = append(numbers, strconv.Itoa(port))
	}
	if len(ports) == 1 {
		return "TCP port " + numbers[0]
	}
	return "TCP ports " + strings.Join(numbers, ", ")
}

// formatCommands returns commands as one line for a shell.
func formatCommands(commands [][]string) string {
	var lines []string
	for _, command := range commands {
		lines = append(lines, shellquote.Join(command...))
	}
	return strings.Join(lines, " && ")
}
