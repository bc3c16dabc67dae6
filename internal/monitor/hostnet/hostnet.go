// Package hostnet reads the kernel's neighbour, route and connection settings that affect a VIP
// move. It reads them in the network namespace of the calling thread.
//
// It only reads: sysctls under /proc/sys/net, routes and the neighbour table. Invariant: a value
// that cannot be read is omitted and reported as missing. It is never replaced by a typical value.
package hostnet

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/convergence"
)

// sysctlRoot is the directory of the kernel's network sysctls.
const sysctlRoot = "/proc/sys/net"

// sysctlCombineRule describes how the kernel combines the sysctls in conf/all and conf/INTERFACE
// (include/linux/inetdevice.h, net/ipv6/ndisc.c).
type sysctlCombineRule int

const (
	useMaximum        sysctlCombineRule = iota // the greater of the conf/all and interface values applies
	useInterfaceValue                          // only the interface's value applies
)

// interfaceSysctls returns the per-interface sysctls that affect a VIP move, with the rule for
// combining each.
func interfaceSysctls(v6 bool) map[string]sysctlCombineRule {
	if v6 {
		return map[string]sysctlCombineRule{"drop_unsolicited_na": useInterfaceValue, "ndisc_notify": useMaximum}
	}
	return map[string]sysctlCombineRule{"arp_accept": useMaximum, "arp_announce": useMaximum, "arp_ignore": useMaximum, "arp_notify": useMaximum,
		"drop_gratuitous_arp": useMaximum, "rp_filter": useMaximum, "promote_secondaries": useMaximum}
}

// VIPBinding is a VIP that moves with the primary, and the interface on which this host binds it
// while it is primary. Interface is empty on a witness, which never binds the VIP.
type VIPBinding struct {
	Address   netip.Addr
	Interface string
}

// Inspect reads this host's route, neighbour entry and sysctls for each VIP. self is the host's own
// address.
func Inspect(self netip.Addr, addresses []VIPBinding) (h convergence.Host) {
	table, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		h.Missing = append(h.Missing, fmt.Sprintf("routes and neighbours: open netlink: %v", err))
	} else {
		defer table.Close()
	}

	read := map[string]convergence.Sysctls{}
	for _, b := range addresses {
		p := convergence.AddressPath{Address: b.Address, ReadError: "failed to read the routes of this host"}
		if err == nil {
			p = lookupRouteAndNeighbour(table, b)
		}
		if p.Interface == "lo" {
			p.Loopback = true
			uplink, err := interfaceWithAddress(self)
			if err != nil {
				h.Missing = append(h.Missing, err.Error())
			}
			p.Interface = uplink
		}

		if p.Interface != "" {
			p.Sysctls = cachedInterfaceSettings(&h, read, p.Interface, b.Address.Is6())
		}
		h.Paths = append(h.Paths, p)
	}

	var missing []string
	h.TCP, missing = readSysctls("ipv4", "tcp_keepalive_time", "tcp_keepalive_intvl", "tcp_keepalive_probes",
		"tcp_retries2", "tcp_syn_retries")
	h.Missing = append(h.Missing, missing...)

	// If the conntrack module is not loaded, its settings do not exist and are not reported as
	// missing.
	if _, err := os.Stat(filepath.Join(sysctlRoot, "netfilter/nf_conntrack_max")); err == nil {
		h.Conntrack, missing = readSysctls("netfilter", "nf_conntrack_max", "nf_conntrack_count",
			"nf_conntrack_tcp_timeout_established",
			"nf_conntrack_tcp_timeout_unacknowledged", "nf_conntrack_tcp_be_liberal", "nf_conntrack_tcp_loose")
		h.Missing = append(h.Missing, missing...)
	} else if !errors.Is(err, fs.ErrNotExist) {
		h.Missing = append(h.Missing, fmt.Sprintf("connection tracking: %v", err))
	}

	return h
}

// cachedInterfaceSettings reads the sysctls of an interface, or reuses those that were read for
// another address on it.
func cachedInterfaceSettings(h *convergence.Host, known map[string]convergence.Sysctls, name string, v6 bool) convergence.Sysctls {
	family := sysctlFamily(v6)
	if s, done := known[family+name]; done {
		return s
	}
	s, missing := interfaceSettings(name, family, v6)
	h.Missing = append(h.Missing, missing...)
	known[family+name] = s
	return s
}

func sysctlFamily(v6 bool) string {
	if v6 {
		return "ipv6"
	}
	return "ipv4"
}

// interfaceWithAddress returns the name of the interface that has the given address.
func interfaceWithAddress(self netip.Addr) (string, error) {
	links, err := net.Interfaces()
	if err != nil {
		return "", fmt.Errorf("list the interfaces: %w", err)
	}
	for _, l := range links {
		addrs, err := l.Addrs()
		if err != nil {
			return "", fmt.Errorf("list the addresses of interface %s: %w", l.Name, err)
		}
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == self {
				return l.Name, nil
			}
		}
	}
	return "", fmt.Errorf("find the interface of %s: no interface has this address", self)
}

// lookupRouteAndNeighbour queries the kernel for the route and the neighbour entry of an address.
func lookupRouteAndNeighbour(table *netlink.Handle, b VIPBinding) convergence.AddressPath {
	a := b.Address
	p := convergence.AddressPath{Address: a, Interface: b.Interface}
	routes, err := table.RouteGet(a.AsSlice())
	if err != nil || len(routes) == 0 {
		if p.ReadError = "this host has no route to it"; err != nil && !errors.Is(err, unix.ENETUNREACH) &&
			!errors.Is(err, unix.EHOSTUNREACH) {
			p.ReadError = fmt.Sprintf("look up the route to it: %v", err)
		}
		return p
	}

	r := routes[0]
	if p.IsLocal = r.Type == unix.RTN_LOCAL; p.IsLocal || p.Interface == "lo" {
		return p
	}
	link, err := table.LinkByIndex(r.LinkIndex)
	if err != nil {
		p.ReadError = fmt.Sprintf("look up the interface of the route to it: %v", err)
		return p
	}
	p.Interface = link.Attrs().Name
	if gw, ok := netip.AddrFromSlice(r.Gw); ok {
		p.Gateway = gw.Unmap()
		return p
	}
	family := unix.AF_INET
	if a.Is6() {
		family = unix.AF_INET6
	}
	entries, err := table.NeighList(r.LinkIndex, family)
	if err != nil {
		p.ReadError = fmt.Sprintf("list the neighbours on %s: %v", p.Interface, err)
		return p
	}
	for _, n := range entries {
		if ip, ok := netip.AddrFromSlice(n.IP); ok && ip.Unmap() == a {
			p.Entry, p.MAC = neighbourStateName(n.State), n.HardwareAddr.String()
		}
	}

	return p
}

// neighbourStateName returns the name of a neighbour table state as ip-neighbour(8) prints it.
func neighbourStateName(state int) string {
	names := map[int]string{unix.NUD_INCOMPLETE: "incomplete", unix.NUD_REACHABLE: "reachable",
		unix.NUD_STALE: "stale", unix.NUD_DELAY: "delay",
		unix.NUD_PROBE: "probe", unix.NUD_FAILED: "failed", unix.NUD_NOARP: "noarp", unix.NUD_PERMANENT: "permanent"}
	if name, ok := names[state]; ok {
		return name
	}
	return fmt.Sprintf("state %d", state)
}

// interfaceSettings reads the sysctls of an interface that affect a VIP move, each combined with
// its conf/all value.
func interfaceSettings(name, family string, v6 bool) (s convergence.Sysctls, missing []string) {
	s = convergence.Sysctls{}
	for setting, rule := range interfaceSysctls(v6) {
		of, err := readSysctl(family, "conf", name, setting)
		if errors.Is(err, fs.ErrNotExist) {
			continue // this kernel does not have the setting
		}
		if all, errAll := readSysctl(family, "conf", "all", setting); rule == useMaximum {
			of, err = max(of, all), errors.Join(err, errAll)
		}
		if err != nil {
			missing = append(missing, err.Error())
			continue
		}
		s[setting] = of
	}

	neighbours, more := readSysctls(filepath.Join(family, "neigh", name), convergence.NeighbourSysctlNames()...)
	maps.Copy(s, neighbours)
	return s, append(missing, more...)
}

func readSysctls(folder string, names ...string) (s convergence.Sysctls, missing []string) {
	s = convergence.Sysctls{}
	for _, n := range names {
		switch v, err := readSysctl(folder, n); {
		case err == nil:
			s[n] = v
		case !errors.Is(err, fs.ErrNotExist):
			missing = append(missing, err.Error())
		}
	}
	return s, missing
}

func readSysctl(parts ...string) (int64, error) {
	path := filepath.Join(append([]string{sysctlRoot}, parts...)...)
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, fmt.Errorf("read sysctl: %w", err)
	}
	v, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", path, err)
	}
	return v, nil
}
