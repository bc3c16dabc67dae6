package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/test/lab/network"
)

// Isolation is the mode in which a lab separates its hosts from each other and from the machine.
type Isolation string

// The isolation modes.
const (
	NetworkNamespaces Isolation = "netns"    // a network namespace for each host
	UserNamespace     Isolation = "userns"   // the same, inside a user namespace
	Loopback          Isolation = "loopback" // a loopback address for each host; needs no capability
)

// Isolations returns all modes, in the order in which a demo tries them.
func Isolations() []Isolation { return []Isolation{NetworkNamespaces, UserNamespace, Loopback} }

// isolationSummaries names each mode and what it cannot show.
var isolationSummaries = map[Isolation]string{
	NetworkNamespaces: "network namespaces, with the VIP and the firewall gate.",
	UserNamespace:     "user namespace, with the VIP and the firewall gate. It cannot show real-time scheduling.",
	Loopback:          "loopback addresses. It cannot show the VIP or the firewall gate, which need namespaces.",
}

// isUnprivileged reports whether a lab in this mode leaves only processes and its directory on the
// machine.
func (i Isolation) isUnprivileged() bool { return i == UserNamespace || i == Loopback }

// chooseIsolation returns the first mode that works on this machine. If the options name a mode, it
// tries only that one.
func (d demo) chooseIsolation(ctx context.Context, progress io.Writer) (Isolation, error) {
	modes, remedy := Isolations(), "run it as root, outside a container or in a privileged one"
	if d.Options.Isolation != "" {
		modes, remedy = []Isolation{d.Options.Isolation}, "omit --isolation to try all modes"
	}
	var causes []string
	for _, mode := range modes {
		err := d.probe(ctx, mode)
		if err == nil || ctx.Err() != nil {
			return mode, ctx.Err()
		}
		cause := fmt.Sprintf("mode %s is not available (%s)", mode, strings.Join(strings.Fields(err.Error()), " "))
		fmt.Fprintln(progress, cause)
		causes = append(causes, cause)
	}
	return "", fmt.Errorf("cannot run the demo: %s; %s", strings.Join(causes, ", "), remedy)
}

// probe returns an error unless the demo can run in the mode.
func (d demo) probe(ctx context.Context, mode Isolation) error {
	switch {
	case mode == NetworkNamespaces:
		return probeNamespaces(ctx, d.Options)
	case mode == UserNamespace && d.Kind == haproxyDemo:
		return errors.New("HAProxy cannot change to its own user")
	case mode == UserNamespace:
		return userNamespaceTask{Demo: d, ProbeOnly: true}.start(ctx, io.Discard)
	case d.Kind != databaseDemo:
		return errors.New("--service and --sites need VIPs")
	}
	return nil
}

// probeNamespaces creates a switch and one host, and uses the kernel features that the lab and the
// agents need. Creating a namespace is not enough: a security policy may deny the operations in it.
func probeNamespaces(ctx context.Context, o Options) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute) // it must remove its namespaces
	defer cancel()
	if err := checkPrograms(namespacePrograms...); err != nil {
		return err
	}
	// Unlike `ip netns add`, this leaves nothing in /run if it fails.
	unshared := exec.CommandContext(ctx, "ip", "link", "set", "lo", "up")
	unshared.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := unshared.Run(); err != nil {
		return fmt.Errorf("create a network namespace: %w", err)
	}

	n, host := network.Network{Prefix: "baton-" + o.Name + ".probe-"}, network.Host{Name: "h", Number: 11}
	defer func() { err = errors.Join(err, n.Remove(ctx)) }()
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"remove an earlier probe", func() error { return n.Remove(ctx) }},
		{"create a namespace with a bridge", func() error { return n.Build(ctx) }},
		{"create a veth device with IPv4 and IPv6", func() error { return n.AddHost(ctx, host) }},
		{"use nftables on a bridge", func() error { return n.StartDropping(ctx, faultCutName, network.DropFrom(host.Name)) }},
		{"fence a server", func() error { return n.RunOnHost(host.Name, func() error { return probeFencing(ctx, host.IPv4()) }) }},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	if o.SiteRTT == 0 {
		return nil
	}
	if err := n.RunIP(ctx, host.Name, "tuntap add dev t0 mode tun"); err != nil {
		return fmt.Errorf("--sites needs /dev/net/tun: %w", err)
	}
	return nil
}

// probeFencing checks that an agent could create its gate and reset a client's connection, in the
// network namespace of the calling thread.
func probeFencing(ctx context.Context, own netip.Addr) error {
	listener, err := net.Listen("tcp", netip.AddrPortFrom(own, 0).String())
	if err != nil {
		return err
	}
	defer listener.Close()
	client, err := net.DialTimeout("tcp", listener.Addr().String(), probeTimeout)
	if err != nil {
		return err
	}
	defer client.Close()
	accepted, err := listener.Accept()
	if err != nil {
		return err
	}
	defer accepted.Close()

	scope := fence.TrafficScope{Ports: []uint16{listener.Addr().(*net.TCPAddr).AddrPort().Port()}}
	if _, err := fence.CheckFirewallGateSupport(ctx, fence.GateConfig{Cluster: clusterName, TrafficScope: scope}); err != nil {
		return err
	}
	destroyed, err := fence.DestroyClientSockets(ctx, scope)
	if err == nil && destroyed == 0 {
		return errors.New("the kernel cannot destroy sockets (CONFIG_INET_DIAG_DESTROY)")
	}
	return err
}
