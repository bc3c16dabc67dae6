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
	hostAS   = 65001
	routerAS = 65000
	frrLibs  = "/usr/lib/frr"
)

// peering is BGP with the lab's router.
type peering struct{ *Endpoints }

// bgp is an address on loopback that the agents themselves announce, with BFD, to the same
// router as FRR would.
func (p peering) bgp() Endpoint {
	r := Endpoint{
		Name: "bgp", Help: "an address on loopback that each agent announces to the router by BGP itself",
		router: true, instead: "frr",
		needs: []need{{file: "bird", pack: "bird2"}},
		entry: func() section {
			var neighbors []section
			for _, a := range p.routerAddresses() {
				neighbors = append(neighbors, section{"address": a, "as": routerAS, "bfd": "50ms", "bfd_multiplier": 5})
			}
			return section{"bgp": section{"as": hostAS, "neighbors": neighbors}}
		},
		leads: func(ctx context.Context) (string, error) { return p.visitor.overLoopbacks(ctx, "rc") },
		source: func(ctx context.Context) (string, error) {
			return p.visitor.overKernel(ctx, routerName, loopbacks()[0])
		},
	}

	r.daemons = func() []daemon { return []daemon{p.bird(r)} }
	return r
}

// routerAddresses are those to which the hosts have their sessions, one for each family:
// an IPv6 route that was told over IPv4 was missing at the router now and then, after the
// session had been made anew.
func (p peering) routerAddresses() []string {
	h := p.host(routerName)
	return []string{h.IPv4().String(), h.IPv6().String()}
}

// bird is the router's: it puts what it is told into the kernel. With graceful restart it
// would keep the routes to a host that died without a word for two minutes.
func (p peering) bird(r Endpoint) daemon {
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
		name: "bird", host: routerName, args: []string{r.program("bird"), "-f", "-c", file, "-s",
			p.path(routerName, "bird.ctl"), "-P", p.path(routerName, "bird.pid")},
		files: map[string]string{file: conf},
	}
}

type frr struct{ peering }

// endpoint is an address on loopback that the FRR of each data node announces by BGP, with BFD,
// to the router of the lab, which is a BIRD. Its client is behind the router.
func (f frr) endpoint() Endpoint {
	r := Endpoint{
		Name: "frr", Help: "an address on loopback that each host's FRR announces to the router by BGP",
		router: true,
		needs: []need{{file: "vtysh", pack: "frr"}, {file: "zebra", dirs: []string{frrLibs}, pack: "frr"},
			{file: "bgpd", dirs: []string{frrLibs}, pack: "frr"},
			{file: "bfdd", dirs: []string{frrLibs}, pack: "frr"}, {file: "bird", pack: "bird2"}},
		files: f.writeVtysh,
		entry: func() section {
			return section{"frr": section{"vtysh": []string{f.vtysh()}, "neighbors": f.routerAddresses()}}
		},
		leads: func(ctx context.Context) (string, error) { return f.visitor.overLoopbacks(ctx, "rc") },
		source: func(ctx context.Context) (string, error) {
			return f.visitor.overKernel(ctx, routerName, loopbacks()[0])
		},
		meddle: func(ctx context.Context, _ string) error {
			primary, err := f.visitor.overLoopbacks(ctx, "rc")
			if err != nil {
				return err
			}
			return f.tell(ctx, primary, "configure terminal", fmt.Sprintf("router bgp %d", hostAS),
				"address-family ipv4 unicast", "no network 10.99.0.50/32")
		},
	}

	r.daemons = func() []daemon {
		daemons := []daemon{f.bird(r)}
		for _, n := range f.DataNodes() {
			daemons = append(daemons, f.daemons(r, n)...)
		}
		return daemons
	}

	return r
}

// frrDir is where the daemons of a host's FRR have their sockets. They run as a user who
// may not come into the lab's directory. Down removes it by the lab's name.
func (l *Layout) frrDir() string { return "/run/baton-lab-" + l.Name }

// dir is that of one host: by the address of its card, which a script on it can read.
func (f frr) dir(node string) string { return filepath.Join(f.frrDir(), f.host(node).MAC()) }

// vtysh is the command that speaks with the FRR of the host on which it is called: the
// agents of all nodes have the same configuration, and here they share a file system.
func (f frr) vtysh() string { return f.path("vtysh") }

func (f frr) writeVtysh() error {
	script := fmt.Sprintf("#!/bin/sh\nread -r mac </sys/class/net/eth0/address && exec vtysh --vty_socket %s/$mac \"$@\"\n", f.frrDir())
	return writeFile(f.vtysh(), []byte(script), 0o700)
}

// tell has the FRR of a node carry commands out.
func (f frr) tell(ctx context.Context, node string, commands ...string) error {
	args := []string{"--vty_socket", f.dir(node)}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	out, err := exec.CommandContext(ctx, "vtysh", args...).CombinedOutput()
	if err == nil && strings.Contains(string(out), "Unknown command") {
		err = fmt.Errorf("it knows no such command")
	}
	if err != nil {
		return fmt.Errorf("tell the FRR of %s %q: %w: %s", node, commands, err, out)
	}
	return nil
}

// daemons are the daemons of a data node.
func (f frr) daemons(r Endpoint, node string) []daemon {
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
		f.daemon(r, node, "zebra", "", "show version"),
		f.daemon(r, node, "bfdd", bfd, "show bfd peers json"),
		f.daemon(r, node, "bgpd", bgp, "show bgp summary json"),
	}
}

// daemon is one of them, which is up when it answers a question.
func (f frr) daemon(r Endpoint, node, name, config, question string) daemon {
	dir := f.dir(node)
	file := filepath.Join(dir, name+".conf")
	d := daemon{name: name, host: node, args: []string{r.program(name), "-z", dir + "/zserv.api", "--vty_socket", dir,
		"-f", file, "-i", filepath.Join(dir, name+".pid"), "-P", "0"}}
	if name == "bfdd" {
		d.args = append(d.args, "--bfdctl", dir+"/bfdd.sock")
	}
	d.prepare = func(ctx context.Context) error {
		return InTurn(
			func() error { return os.MkdirAll(dir, 0o755) },
			func() error { return writeFile(file, []byte(config), 0o600) },
			func() error { return process.Run(ctx, "chown", "frr:frr", dir, file) },
		)
	}

	d.ready = func(ctx context.Context) error { return f.tell(ctx, node, question) }
	return d
}
