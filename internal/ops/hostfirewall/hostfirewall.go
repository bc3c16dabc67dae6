// Package hostfirewall reads the rules of firewalld and ufw, and builds the commands that open
// ports in them. It never changes a rule itself.
package hostfirewall

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/platform/runcmd"
)

// Firewall is the rule set of an active firewall manager.
type Firewall interface {
	// Name returns the name of the manager.
	Name() string
	// EvaluateConnection returns what the firewall does with a TCP connection from another host.
	EvaluateConnection(from RemoteHost, port int) ConnectionResult
	// CommandsToOpenPorts returns the commands that allow a remote host to connect to the ports,
	// both now and after a reboot.
	CommandsToOpenPorts(from RemoteHost, ports []int) [][]string
}

// RemoteHost is another host, with the local interface on which its packets arrive.
type RemoteHost struct {
	Address   netip.Addr
	Interface string
}

// ConnectionResult is the effect of a firewall on a connection.
type ConnectionResult int

// The possible results for a connection.
const (
	Open   ConnectionResult = iota
	Closed                  // no rule admits the connection
	// Unknown means that the result cannot be determined. None of the rules that this package
	// understands allows the connection, but another rule might, such as one that refers to an IP
	// set.
	Unknown
)

// CommandRunner runs a command and returns its output.
type CommandRunner func(ctx context.Context, args ...string) (string, error)

// RunCommand is the CommandRunner for this host.
func RunCommand(ctx context.Context, args ...string) (string, error) {
	return runcmd.Command{Args: args, Timeout: time.Minute}.Output(ctx)
}

// DetectActiveFirewalls returns the active firewall managers. Reading their rules requires root
// privileges.
func DetectActiveFirewalls(ctx context.Context, run CommandRunner) (active []Firewall) {
	for _, read := range []func(context.Context, CommandRunner) (Firewall, bool){readFirewalld, readUFW} {
		if f, isActive := read(ctx, run); isActive {
			active = append(active, f)
		}
	}
	return active
}

// containsPort reports whether a list such as 22,7480-7481 or 7480:7481 contains a port.
func containsPort(list string, port int) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(item string) bool {
		first, last, isRange := strings.Cut(strings.ReplaceAll(item, ":", "-"), "-")
		if !isRange {
			last = first
		}
		from, err := strconv.Atoi(first)
		to, other := strconv.Atoi(last)
		return err == nil && other == nil && from <= port && port <= to
	})
}

// parseNetwork parses an IP address or a prefix.
func parseNetwork(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), true
	}
	p, err := netip.ParsePrefix(text)
	return p, err == nil
}
