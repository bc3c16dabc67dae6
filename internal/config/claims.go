package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// A claim is a port, address, file or systemd unit that only one cluster on a host can use.
type claim struct {
	key      string     // the configuration key
	resource string     // such as "TCP port 3306"
	address  netip.Addr // for a port, the local address; invalid or unspecified for all addresses
	// isRemote marks a VIP of a cluster for which this host is only a witness. Two such VIPs may be
	// in different networks.
	isRemote bool
}

func (c claim) isOnAllAddresses() bool { return !c.address.IsValid() || c.address.IsUnspecified() }

func (c claim) String() string {
	if c.isOnAllAddresses() {
		return c.resource
	}
	return c.resource + " on " + c.address.String()
}

func (c claim) conflictsWith(other claim) bool {
	return c.resource == other.resource && !(c.isRemote && other.isRemote) &&
		(c.isOnAllAddresses() || other.isOnAllAddresses() || c.address == other.address)
}

// claimList collects claims. It ignores ports and names that are not set.
type claimList []claim

func (l *claimList) addPort(key, protocol string, address netip.Addr, port int) {
	if port != 0 {
		*l = append(*l, claim{key: key, resource: fmt.Sprintf("%s port %d", protocol, port), address: address})
	}
}

func (l *claimList) addName(key, kind, name string) {
	if name != "" {
		*l = append(*l, claim{key: key, resource: kind + " " + name})
	}
}

// claims returns everything that this node needs for itself on its host.
func (c *Config) claims() []claim {
	var l claimList
	l.addPort("store.peer_port", "TCP", c.Self().Address, c.Store.PeerPort)
	l.addPort("peer.port", "TCP", c.Self().Address, c.PeerLink.Port)
	for _, listener := range []struct {
		key       string
		addresses []string
	}{{"http.listen", c.HTTP.Listen}, {"dns.listen", c.DNSListenAddresses()}} {
		for i, text := range listener.addresses {
			at, _ := netip.ParseAddrPort(text) // the loader has validated it
			l.addPort(entryPath(listener.key, i, ""), "TCP", at.Addr(), int(at.Port()))
		}
	}
	l.addVIPs(c, "addresses", c.Addresses)
	l.addVIPs(c, "readers.addresses", c.Readers.Addresses)
	l.addEndpoints(c)
	switch {
	case c.IsWitness():
	case c.IsService():
		l.addServicePorts(c)
	default:
		l.addServer(c.ServerOf(c.Node))
	}
	return l
}

func (l *claimList) addVIPs(c *Config, list string, all []Address) {
	for i, a := range all {
		*l = append(*l, claim{key: entryPath(list, i, "address"), resource: "VIP " + a.Address.String(), isRemote: c.IsWitness()})
		if a.MAC != AutoMAC && !c.IsWitness() {
			l.addName(entryPath(list, i, "mac"), "virtual MAC", strings.ToLower(strings.ReplaceAll(a.MAC, "-", ":")))
		}
	}
}

func (l *claimList) addEndpoints(c *Config) {
	for i, e := range c.Endpoints {
		if !c.ManagesEndpoint(i) {
			continue
		}
		key := entryPath("endpoints", i, "")
		l.addName(key+".template.file", "file", e.Template.File)
		l.addName(key+".nginx.file", "file", e.Nginx.File)
		if c.IsWitness() {
			continue // only data nodes run a BGP speaker
		}
		l.addPort(key+".bgp.listen", "TCP", netip.Addr{}, e.BGP.Listen)
		if slices.ContainsFunc(e.BGP.Neighbors, func(r BGPRouter) bool { return r.BFD > 0 }) {
			const bfdPort = 3784 // RFC 5881
			l.addPort(key+".bgp.neighbors", "UDP", netip.Addr{}, bfdPort)
		}
	}
}

// addServicePorts claims the ports of a service where its gate controls them: on its VIPs, or on
// all addresses if it has no VIP.
func (l *claimList) addServicePorts(c *Config) {
	for i, port := range c.Service.Ports {
		key := entryPath("service.ports", i, "")
		for _, a := range c.Addresses {
			l.addPort(key, "TCP", a.Address, port)
		}
		if len(c.Addresses) == 0 {
			l.addPort(key, "TCP", netip.Addr{}, port)
		}
	}
}

func (l *claimList) addServer(s Server) {
	l.addPort("server.port", "TCP", netip.Addr{}, s.Port)
	l.addPort("server.extra_port", "TCP", netip.Addr{}, s.ExtraPort)
	l.addName("server.socket", "socket", resolveDirectory(s.Socket))
	l.addName("server.datadir", "data directory", resolveDirectory(s.DataDir))
	l.addName("server.start", "systemd unit", UnitOfCommand(s.Start))
	if UnitOfCommand(s.Stop) != UnitOfCommand(s.Start) {
		l.addName("server.stop", "systemd unit", UnitOfCommand(s.Stop))
	}
}

// resolveDirectory resolves the symbolic links in the directory of a path, such as /var/run.
func resolveDirectory(path string) string {
	if path == "" {
		return ""
	}
	path = filepath.Clean(path)
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}

// UnitOfCommand returns the unit that a command such as [systemctl, stop, mariadb] acts on, or ""
// for any other command.
func UnitOfCommand(words []string) string {
	if len(words) != 3 || filepath.Base(words[0]) != "systemctl" {
		return ""
	}
	return strings.TrimSuffix(words[2], ".service") + ".service"
}

func (c *Config) claimNames() []string {
	var names []string
	for _, one := range c.claims() {
		names = append(names, one.String())
	}
	return names
}

func (c *Config) claimsFile() string { return filepath.Join(c.StateDir(), "claims.json") }

// RecordClaims stores the claims with which the agent starts. They give the cluster priority over
// a cluster that claims the same later, also after a crash or a reboot.
func (c *Config) RecordClaims() error {
	content, _ := json.Marshal(c.claimNames()) // encoding strings cannot fail
	if before, err := os.ReadFile(c.claimsFile()); err == nil && slices.Equal(before, content) {
		return nil
	}
	if err := os.MkdirAll(c.StateDir(), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(c.claimsFile(), content, 0o600)
}

// HeldClaims returns the claims with which the agent last started on this host.
func (c *Config) HeldClaims() (held []string) {
	content, err := os.ReadFile(c.claimsFile())
	if _, stateErr := os.Stat(c.StateDir()); errors.Is(err, fs.ErrNotExist) && stateErr == nil {
		return c.claimNames() // the agent was of a version that does not record its claims
	}
	_ = json.Unmarshal(content, &held) // an agent that has never started holds nothing
	return held
}

// checkOtherClusters reports what this cluster and another cluster on this host both claim. It is
// only a warning for the cluster that already holds the claim, so that its agent can always restart.
func (c *checker) checkOtherClusters(seen HostInfo) {
	for _, other := range seen.OtherClusters {
		if !hasAddress(seen, other.Self().Address) {
			continue // the file is for another host or network namespace
		}
		theirs := other.claims()
		for _, own := range c.cfg.claims() {
			i := slices.IndexFunc(theirs, own.conflictsWith)
			if i < 0 {
				continue
			}
			problem := fmt.Sprintf("cluster %s on this host also uses the %s (%s in %s)", other.Cluster, own, theirs[i].key, other.File)
			if slices.Contains(seen.HeldClaims, own.String()) {
				c.reportKeyProblem(Warning, own.key, problem, "change it in cluster "+other.Cluster)
				continue
			}
			remedy := "use another value"
			if own.key == "store.peer_port" || own.key == "peer.port" {
				remedy = "use another port on all nodes (for a new cluster, repeat `baton init` with an unused --instance number)"
			}
			c.reportKeyProblem(Error, own.key, problem, remedy+", or remove that cluster from this host (docs/multiple-clusters.md)")
		}
	}
}

func hasAddress(seen HostInfo, a netip.Addr) bool {
	return a.IsLoopback() || slices.ContainsFunc(seen.Interfaces, func(in Interface) bool {
		return slices.ContainsFunc(in.Networks, func(p netip.Prefix) bool { return p.Addr() == a })
	})
}
