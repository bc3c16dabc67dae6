package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// DNS configures the DNS zone that every node serves.
type DNS struct {
	Zone        string        `key:"zone"`
	Listen      []string      `key:"listen"`
	Primary     string        `key:"primary"`
	Replicas    string        `key:"replicas"`
	MaxLag      time.Duration `key:"max_lag"`
	NoReplica   string        `key:"no_replica"`
	TTL         time.Duration `key:"ttl"`
	Stale       time.Duration `key:"stale"`
	NameServers []string      `key:"name_servers"`
	Secondaries []string      `key:"secondaries"`
}

// These are the values of no_replica, the key that selects where readers are routed while no
// replica is healthy.
const (
	FallbackPrimary = "primary"
	FallbackNone    = "nobody"
)

func dnsKeys() []Key {
	return []Key{
		newKey("dns.zone", Text).withExample("shop.db.example.org").withFormat(isDNSName, "is not a valid DNS name", "").
			withDoc("A DNS zone that every node serves from its own view of the cluster. Delegate the zone to the nodes, or configure your resolvers to forward it to them. Empty disables the DNS server. Except for listen, this block must be identical on every node."),
		newKey("dns.listen", StringList).withExample(`["10.77.0.11:53"]`).
			withFormat(isIPAddressWithPort, "is not an IP address with a port",
				"use a value such as 10.77.0.11:53, \"[fd77::11]:53\", or 0.0.0.0:53 for all addresses of this host").
			withDoc("The addresses and ports on which this node serves DNS over UDP and TCP. If empty, the node listens on its own address with port 53."),
		newKey("dns.primary", Text).withDefault("primary").
			withDoc("The name in the zone that points to the primary, or to the VIP of its site. The SRV record _mysql._tcp below it provides the port. For a service, that record is _CLUSTER._tcp and has the first of service.ports."),
		newKey("dns.replicas", Text).withDefault("replicas").
			withDoc("The name in the zone that points to the healthy replicas, or to the reader VIPs of their sites."),
		newKey("dns.max_lag", Duration).withDefault("10s").withRange("1s", "24h").
			withDoc("A replica with more replication lag than this is left out of the DNS response. The resolution is limited by timing.beat."),
		newChoiceKey("dns.no_replica", "fallback for readers", FallbackPrimary, FallbackNone).withDefault(FallbackPrimary).
			withDoc("Where the replicas' name points while no replica is healthy."),
		newKey("dns.ttl", Duration).withDefault("1s").withRange("0s", "1h").withValidator(validateWholeSeconds).
			withDoc("How long resolvers may cache a response."),
		newKey("dns.stale", Duration).withDefault("1m").withRange("1s", "24h").
			withDoc("How long this node keeps serving its last known state after it loses contact with the store. After that time, the node returns SERVFAIL, and resolvers query another node."),
		newKey("dns.name_servers", StringList).withExample("[ns1.example.org]").withFormat(isDNSName, "is not a valid DNS name", "").
			withDoc("The names of the zone's name servers, as delegated by the parent zone. If empty, Baton uses the nodes' own names in the zone."),
		newKey("dns.secondaries", StringList).withExample("[10.0.0.53]").withValidator(validateDNSServer).
			withDoc("The addresses of the name servers that may transfer the zone (AXFR), with a port if it is not 53. Baton notifies these servers of every change (NOTIFY)."),
	}
}

// DNSListenAddresses returns the addresses on which this node serves DNS, or nil if no zone is
// configured.
func (c *Config) DNSListenAddresses() []string {
	switch {
	case c.DNS.Zone == "":
		return nil
	case len(c.DNS.Listen) == 0:
		return []string{netip.AddrPortFrom(c.LocalNode().Address, 53).String()}
	}
	return c.DNS.Listen
}

func (l *loader) validateDNS() {
	d := l.cfg.DNS
	if d.Zone == "" {
		for _, key := range []string{"listen", "name_servers", "secondaries"} {
			if path := "dns." + key; l.isKeySet(path) {
				l.reportError(path, "no DNS zone is configured", "add dns.zone, or remove this key")
			}
		}
		return
	}

	l.validateDNSLabel("dns.primary", d.Primary)
	l.validateDNSLabel("dns.replicas", d.Replicas)
	if strings.EqualFold(d.Primary, d.Replicas) {
		l.reportError("dns.replicas", fmt.Sprintf("%s is already the name of the primary", d.Replicas), "use another name")
	}
	seen := map[string]int{}
	for i, address := range l.cfg.HTTP.Listen {
		seen[address] = l.cfg.lineNumberOfKey(listEntryPath("http.listen", i, ""))
	}
	for i, address := range d.Listen {
		path := listEntryPath("dns.listen", i, "")
		l.requireUnique(seen, path, address, "list each address only once")
		l.validatePortConflict(path, address)
	}
}

// validateDNSLabel verifies that label is a single DNS label and is not the name of a node.
func (l *loader) validateDNSLabel(path, label string) {
	if _, ok := normalizeDNSName(label); !ok || strings.Contains(label, ".") || strings.HasPrefix(label, "_") {
		l.reportError(path, fmt.Sprintf("%q is not a valid DNS label", label), "use a single word, such as db")
		return
	}
	if _, is := l.cfg.NodeByName(cluster.NodeName(strings.ToLower(label))); is {
		l.reportError(path, fmt.Sprintf("%s is already the name of a node in the zone", label), "use another name")
	}
}
