package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// reachable: replicas and clients can connect to the server.
func (c *check) reachable(about string, n Node, want Server, seen ServerSeen) {
	bind, known := seen.Settings["bind_address"]
	if strings.EqualFold(seen.Settings["skip_networking"], "ON") {
		c.add(c.grave(), about, "it listens on no port, so nobody could replicate from it", "SELECT @@global.skip_networking",
			"remove skip_networking from its option file and restart it")
	} else if deaf := c.cfg.Deaf(n, bind); known && len(deaf) > 0 {
		all := "0.0.0.0"
		if slices.ContainsFunc(deaf, netip.Addr.Is6) {
			all = "::"
		}
		c.add(c.grave(), about, fmt.Sprintf("it listens on %s alone, and neither replicas nor clients reach it at %s", bind,
			listedAddresses(deaf)), "SELECT @@global.bind_address",
			"write bind_address = "+all+" into its option file and restart it")
	}

	if strings.EqualFold(seen.Settings["require_secure_transport"], "ON") && !want.Replication.TLS {
		c.at(c.grave(), "server.replication.tls", "the server of "+string(n.Name)+
			" refuses connections without TLS (require_secure_transport), so nobody could replicate from it",
			"write tls: true there, on every node")
	}
	if seen.NoTLS != "" {
		c.lacksTLS(n, seen.NoTLS)
	}
}

// lacksTLS reports a server with which server.replication.tls cannot take effect.
func (c *check) lacksTLS(n Node, why string) {
	c.at(c.grave(), "server.replication.tls", fmt.Sprintf("replication from %s cannot be encrypted as configured: %s", n.Name, why),
		fmt.Sprintf("give that server a certificate for %s (ssl_cert, ssl_key), signed by server.replication.ca if that is set", n.Address))
}

// Deaf are the addresses at which the server of n has to be reached and is not, if it
// listens where bind_address says.
func (c *Config) Deaf(n Node, bind string) (deaf []netip.Addr) {
	wanted := []netip.Addr{n.Address}
	for _, a := range append(slices.Clone(c.Addresses), c.Readers.Addresses...) {
		wanted = append(wanted, a.Address)
	}
	for _, a := range wanted {
		if !listensAt(bind, a) {
			deaf = append(deaf, a)
		}
	}
	return deaf
}

// listensAt reads bind_address: addresses or names with commas between them, of MySQL
// each with a network namespace behind a slash.
func listensAt(bind string, a netip.Addr) bool {
	for one := range strings.SplitSeq(bind, ",") {
		one, _, _ = strings.Cut(strings.TrimSpace(one), "/")
		at, err := netip.ParseAddr(one)
		switch {
		case one == "localhost":
			at = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		case err != nil: // all of them, or a name
			return true
		}
		if at == a || at == netip.IPv6Unspecified() || at == netip.IPv4Unspecified() && a.Is4() {
			return true
		}
	}
	return false
}

func listedAddresses(all []netip.Addr) string {
	var words []string
	for _, a := range all {
		words = append(words, a.String())
	}
	return listed(words)
}

// extraMend: where the extra port has to listen.
func extraMend(seen ServerSeen) string {
	if seen.Flavor == MySQL {
		return "write admin_address = 127.0.0.1 into the server's option file and restart it"
	}
	return "let it listen on 127.0.0.1 too (bind_address), and let the account log in from there"
}

func replicaStatus(flavor string) string {
	if flavor == MySQL {
		return "REPLICA STATUS"
	}
	return "ALL SLAVES STATUS"
}

// undelay are the statements that end a delay.
func undelay(flavor string) string {
	if flavor == MySQL {
		return "STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0; START REPLICA SQL_THREAD"
	}
	return "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 0; START SLAVE"
}

// oldSemiSync: MySQL's plugins have other names since 8.0.26, and exclude each other.
func oldSemiSync(seen ServerSeen) bool {
	_, source := seen.Settings["rpl_semi_sync_master_enabled"]
	_, replica := seen.Settings["rpl_semi_sync_slave_enabled"]
	return seen.Flavor == MySQL && (source || replica)
}

const replacePlugins = "UNINSTALL PLUGIN rpl_semi_sync_master; UNINSTALL PLUGIN rpl_semi_sync_slave; " +
	"INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'; INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'; " +
	"then take semisync_master.so, semisync_slave.so and every rpl_semi_sync_master and rpl_semi_sync_slave setting out of its option file"
