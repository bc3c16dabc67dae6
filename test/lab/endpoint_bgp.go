package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/baton-db/baton/test/lab/process"
)

const (
	hostAS    = 65001
	routerAS  = 65000
	frrLibDir = "/usr/lib/frr"
)

// bgpEndpoints builds the endpoints that use BGP sessions with the lab's router.
type bgpEndpoints struct{ *Endpoints }

// builtinEndpoint returns an endpoint where the agents announce a loopback VIP with their built-in
// BGP and BFD. It uses the same router as the FRR endpoint.
func (p bgpEndpoints) builtinEndpoint() Endpoint {
	r := Endpoint{
		Name: "bgp", Help: "a loopback VIP that the agents announce to the router with their built-in BGP",
		supportsService: true,
		needsRouter:     true, replaces: "frr",
		requirements: []requirement{{file: "bird", debianPackage: "bird2"}},
		configEntry: func() configSection {
			var neighbors []configSection
			for _, a := range p.routerAddresses() {
				neighbors = append(neighbors, configSection{"address": a, "as": routerAS, "bfd": "50ms", "bfd_multiplier": 5})
			}
			return configSection{"bgp": configSection{"as": hostAS, "neighbors": neighbors}}
		},
		clientTarget: func(ctx context.Context) (string, error) { return p.prober.probeLoopbackVIPs(ctx, "rc") },
		directTarget: func(ctx context.Context) (string, error) {
			return p.prober.routeTarget(ctx, routerName, loopbackVIPs()[0])
		},
	}

	r.daemons = func() []daemon { return []daemon{p.birdDaemon(r)} }
	return r
}

// routerAddresses returns the router's BGP neighbor addresses, one for each address family. With a
// single IPv4 session, the router sometimes lacked the IPv6 route after the session was
// re-established.
func (p bgpEndpoints) routerAddresses() []string {
	h := p.host(routerName)
	return []string{h.IPv4().String(), h.IPv6().String()}
}

// birdDaemon returns the router's BIRD daemon, which installs the received routes in the kernel.
// Graceful restart is off, because BIRD would otherwise keep the routes to a crashed host for two
// minutes.
func (p bgpEndpoints) birdDaemon(r Endpoint) daemon {
	file := p.path(routerName, "bird.conf")
	conf := fmt.Sprintf(`router id %s;
log stderr all;
protocol device { scan time 1; }
protocol kernel k4 { ipv4 { import none; export all; }; }
protocol kernel k6 { ipv6 { import none; export all; }; }
protocol bfd { interface "eth0" { min rx interval 50 ms; min tx interval 50 ms; multiplier 5; }; }
`, p.address(routerName))

	for _, n := range p.DataNodes() {
		for i, to := range []netip.Addr{p.host(n).IPv4(), p.host(n).IPv6()} {
			conf += fmt.Sprintf(`protocol bgp %s_%d {
	local %s as %d; neighbor %s as %d; strict bind on; passive on; bfd on; graceful restart off;
	connect delay time 1; connect retry time 1; error wait time 1, 1; hold time 9; keepalive time 3;
	%s { import all; export none; };
}
`, n, i, p.routerAddresses()[i], routerAS, to, hostAS, []string{"ipv4", "ipv6"}[i])
		}
	}
	return daemon{
		name: "bird", host: routerName, args: []string{r.programPath("bird"), "-f", "-c", file, "-s",
			p.path(routerName, "bird.ctl"), "-P", p.path(routerName, "bird.pid")},
		files: map[string]string{file: conf},
	}
}

type frrEndpoint struct{ bgpEndpoints }

// endpoint returns an endpoint where FRR on each data node announces a loopback VIP with BGP and
// BFD. The lab's router runs BIRD, and the client is behind that router.
func (f frrEndpoint) endpoint() Endpoint {
	r := Endpoint{
		Name: "frr", Help: "a loopback VIP that FRR on each host announces to the router with BGP",
		supportsService: true,
		needsRouter:     true,
		requirements: []requirement{{file: "vtysh", debianPackage: "frr"}, {file: "zebra", dirs: []string{frrLibDir}, debianPackage: "frr"},
			{file: "bgpd", dirs: []string{frrLibDir}, debianPackage: "frr"},
			{file: "bfdd", dirs: []string{frrLibDir}, debianPackage: "frr"}, {file: "bird", debianPackage: "bird2"}},
		writeFiles: f.writeVtysh,
		configEntry: func() configSection {
			return configSection{"frr": configSection{"vtysh": []string{f.vtyshPath()}, "neighbors": f.routerAddresses()}}
		},
		clientTarget: func(ctx context.Context) (string, error) { return f.prober.probeLoopbackVIPs(ctx, "rc") },
		directTarget: func(ctx context.Context) (string, error) {
			return f.prober.routeTarget(ctx, routerName, loopbackVIPs()[0])
		},
		redirect: func(ctx context.Context, _ string) error {
			primary, err := f.prober.probeLoopbackVIPs(ctx, "rc")
			if err != nil {
				return err
			}
			return f.runCommands(ctx, primary, "configure terminal", fmt.Sprintf("router bgp %d", hostAS),
				"address-family ipv4 unicast", "no network 10.99.0.50/32")
		},
	}

	r.daemons = func() []daemon {
		daemons := []daemon{f.birdDaemon(r)}
		for _, n := range f.DataNodes() {
			daemons = append(daemons, f.nodeDaemons(r, n)...)
		}
		return daemons
	}

	return r
}

// frrDir returns the directory for the sockets of the FRR daemons. It is outside the lab's
// directory, which the FRR user cannot access. Down finds it by the lab's name and removes it.
func (l *Layout) frrDir() string { return "/run/baton-lab-" + l.Name }

// socketDir returns the FRR socket directory of one host. It is named after the host's MAC address,
// which a script on that host can read.
func (f frrEndpoint) socketDir(node string) string {
	return filepath.Join(f.frrDir(), f.host(node).MAC())
}

// vtyshPath returns the path of a vtysh wrapper that connects to the FRR of the calling host. The
// wrapper is needed because all agents have the same configuration and share one file system.
func (f frrEndpoint) vtyshPath() string { return f.path("vtysh") }

func (f frrEndpoint) writeVtysh() error {
	script := fmt.Sprintf("#!/bin/sh\nread -r mac </sys/class/net/eth0/address && exec vtysh --vty_socket %s/$mac \"$@\"\n", f.frrDir())
	return writeFile(f.vtyshPath(), []byte(script), 0o700)
}

// runCommands runs vtysh commands against the FRR of a node.
func (f frrEndpoint) runCommands(ctx context.Context, node string, commands ...string) error {
	args := []string{"--vty_socket", f.socketDir(node)}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	out, err := exec.CommandContext(ctx, "vtysh", args...).CombinedOutput()
	if err == nil && strings.Contains(string(out), "Unknown command") {
		err = fmt.Errorf("vtysh does not support the command")
	}
	if err != nil {
		return fmt.Errorf("run FRR commands on %s %q: %w: %s", node, commands, err, out)
	}
	return nil
}

// nodeDaemons returns the FRR daemons of a data node.
func (f frrEndpoint) nodeDaemons(r Endpoint, node string) []daemon {
	to := f.routerAddresses()
	bgp := fmt.Sprintf(`frr defaults traditional
router bgp %[1]d
 bgp router-id %[2]s
 no bgp ebgp-requires-policy
 no bgp default ipv4-unicast
 bgp graceful-restart-disable
 neighbor R peer-group
 neighbor R remote-as %[5]d
 neighbor R timers 3 9
 neighbor R timers connect 1
 neighbor R bfd profile fast
 neighbor %[3]s peer-group R
 neighbor %[4]s peer-group R
 address-family ipv4 unicast
  neighbor %[3]s activate
 exit-address-family
 address-family ipv6 unicast
  neighbor %[4]s activate
 exit-address-family
exit
`, hostAS, f.address(node), to[0], to[1], routerAS)

	bfd := "bfd\n profile fast\n  receive-interval 50\n  transmit-interval 50\n  detect-multiplier 5\n exit\nexit\n"
	return []daemon{
		f.newDaemon(r, node, "zebra", "", "show version"),
		f.newDaemon(r, node, "bfdd", bfd, "show bfd peers json"),
		f.newDaemon(r, node, "bgpd", bgp, "show bgp summary json"),
	}
}

// newDaemon describes one FRR daemon. The daemon is ready when readyCommand succeeds.
func (f frrEndpoint) newDaemon(r Endpoint, node, name, config, readyCommand string) daemon {
	dir := f.socketDir(node)
	file := filepath.Join(dir, name+".conf")
	d := daemon{name: name, host: node, args: []string{r.programPath(name), "-z", dir + "/zserv.api", "--vty_socket", dir,
		"-f", file, "-i", filepath.Join(dir, name+".pid"), "-P", "0"}}
	if name == "bfdd" {
		d.args = append(d.args, "--bfdctl", dir+"/bfdd.sock")
	}
	d.prepare = func(ctx context.Context) error {
		return RunSteps(
			func() error { return os.MkdirAll(dir, 0o755) },
			func() error { return writeFile(file, []byte(config), 0o600) },
			func() error { return process.Run(ctx, "chown", "frr:frr", dir, file) },
		)
	}

	d.ready = func(ctx context.Context) error { return f.runCommands(ctx, node, readyCommand) }
	return d
}
