package network

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"

	"github.com/baton-db/baton/test/lab/process"
)

// DropRules selects the frames that the switch drops. The drops are silent: every host keeps its
// carrier, and no host receives a reset.
type DropRules struct {
	rules []string
}

// DropFrom drops all frames that the host sends.
func DropFrom(host string) DropRules {
	return DropRules{[]string{fmt.Sprintf("iifname %q drop", switchPort(host))}}
}

// DropTo drops all frames that are sent to the host.
func DropTo(host string) DropRules {
	return DropRules{[]string{fmt.Sprintf("oifname %q drop", switchPort(host))}}
}

// DropClientNet drops all frames on the host's second interface, which is in ClientNet.
func DropClientNet(host string) DropRules {
	return DropRules{[]string{fmt.Sprintf("iifname %q drop", clientPort(host)),
		fmt.Sprintf("oifname %q drop", clientPort(host))}}
}

// DropBetween drops all frames between two groups of hosts, in both directions.
func DropBetween(a, b []string) DropRules {
	return DropRules{[]string{
		fmt.Sprintf("iifname %s oifname %s drop", nftPortSet(a), nftPortSet(b)),
		fmt.Sprintf("iifname %s oifname %s drop", nftPortSet(b), nftPortSet(a)),
	}}
}

// DropTCPPort drops all packets to and from a TCP port, on all hosts.
func DropTCPPort(number int) DropRules {
	return DropRules{[]string{
		fmt.Sprintf("meta l4proto tcp th dport %d drop", number),
		fmt.Sprintf("meta l4proto tcp th sport %d drop", number),
	}}
}

// DropConnections drops the packets that a host sends from one TCP port to the given remote ports.
func DropConnections(host string, number int, to []int) DropRules {
	var ends []string
	for _, p := range to {
		ends = append(ends, strconv.Itoa(p))
	}
	return DropRules{[]string{fmt.Sprintf("iifname %q meta l4proto tcp th sport %d th dport { %s } drop", switchPort(host),
		number, strings.Join(ends, ", "))}}
}

// And returns the union of both sets of rules.
func (c DropRules) And(d DropRules) DropRules {
	return DropRules{append(c.rules[:len(c.rules):len(c.rules)], d.rules...)}
}

func nftPortSet(hosts []string) string {
	quoted := make([]string, len(hosts))
	for i, h := range hosts {
		quoted[i] = fmt.Sprintf("%q", switchPort(h))
	}
	return "{ " + strings.Join(quoted, ", ") + " }"
}

// nftTableName returns the nftables table for a named set of rules. Each set has its own table, so
// that sets can be added and removed independently.
func nftTableName(name string) string { return "bridge cut-" + name }

// StartDropping installs the rules on the switch. It replaces existing rules with the same name.
func (n Network) StartDropping(ctx context.Context, name string, c DropRules) error {
	var b strings.Builder
	fmt.Fprintf(&b, "add table %[1]s\ndelete table %[1]s\nadd table %[1]s\n", nftTableName(name))
	fmt.Fprintf(&b, "add chain %s forward { type filter hook forward priority 0; }\n", nftTableName(name))
	for _, r := range c.rules {
		fmt.Fprintf(&b, "add rule %s forward %s\n", nftTableName(name), r)
	}
	return n.runNft(ctx, b.String())
}

// StopDropping removes the named rules. It returns nil if they do not exist.
func (n Network) StopDropping(ctx context.Context, name string) error {
	return n.runNft(ctx, fmt.Sprintf("add table %[1]s\ndelete table %[1]s\n", nftTableName(name)))
}

func (n Network) runNft(ctx context.Context, script string) error {
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", n.switchNamespace(), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script)
	if err := process.RunCommand(cmd); err != nil {
		return fmt.Errorf("%q: %w", script, err)
	}
	return nil
}
