// Package server implements an authoritative DNS server for one zone, which contains the addresses
// of the cluster's primary and replicas. The data comes from this node's copy of the cluster record
// and of the state that the other nodes publish. Every node runs one server.
//
// The server responds only for that zone and never recursively. It makes no decisions: the caller
// supplies the primary and the healthy replicas. A node that loses contact with the store keeps
// serving its last data for a configured time, and then responds with SERVFAIL.
package server

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Zone is the static configuration of the served zone.
type Zone struct {
	Name    string // zone name, for example shop.example.org
	Cluster string
	Nodes   []Node
	// SiteVIPs maps a node to its site's VIP. While the node is the primary, the zone publishes
	// that VIP instead of the node's address.
	SiteVIPs map[cluster.NodeName]netip.Addr
	// NameServers are the names in the NS records. The first one is also used in the SOA record. If
	// the list is empty, the nodes' names in the zone are used.
	NameServers []string
	// Primary and Replicas are the DNS labels that point to the primary and to the replicas.
	Primary  string
	Replicas string
	// SRVService is the service name in the SRV records; mysql if empty.
	SRVService string
	TTL        time.Duration
	// MaxStaleness is how long the server keeps responding after the last contact with the store.
	MaxStaleness time.Duration
}

// Node is a cluster node. The zone has an address record for each node.
type Node struct {
	Name    cluster.NodeName
	Address netip.Addr
	Port    uint16 // database port; 0 if the node has no server
}

// Snapshot is the cluster state as a node saw it at one moment.
type Snapshot struct {
	// Serial is the serial number of the SOA record. See WithSerial.
	Serial uint32
	// LastStoreContact is when this node last received data from the store, which is the source of
	// the snapshot.
	LastStoreContact cluster.Instant
	Epoch            cluster.Epoch
	// Primary is the node that writing clients connect to. It is empty if there is none.
	Primary cluster.NodeName
	// Replicas is the sorted list of nodes that read-only clients connect to.
	Replicas []cluster.NodeName
	// ReaderVIPs maps a node in Replicas to the reader VIPs that the zone publishes instead of the
	// node's own address. If a node's list is empty, no address is published for it, because
	// another node of its site holds the reader VIPs.
	ReaderVIPs map[cluster.NodeName][]netip.Addr
}

// WithSerial returns s with its SOA serial number set. If the zone's contents are the same as in
// the previous snapshot, the serial stays the same. Otherwise the serial is the newest store
// revision that s is based on, and is always greater than the previous serial.
//
// Nodes with the same data therefore have the same serial, and a node with newer data has a greater
// one, regardless of their clocks. Serials are compared as in RFC 1982.
func (s Snapshot) WithSerial(previous *Snapshot, newest cluster.Revision) Snapshot {
	s.Serial = uint32(newest)
	switch {
	case previous == nil:
	case previous.Epoch == s.Epoch && previous.Primary == s.Primary && slices.Equal(previous.Replicas, s.Replicas) &&
		maps.EqualFunc(previous.ReaderVIPs, s.ReaderVIPs, slices.Equal):
		s.Serial = previous.Serial
	case int32(s.Serial-previous.Serial) <= 0:
		s.Serial = previous.Serial + 1
	}
	return s
}

// The timers of the SOA record, in seconds. Secondary name servers learn of changes by NOTIFY, so
// the refresh timer matters only if a NOTIFY is lost. They discard the zone after one hour without
// contact with any node.
const (
	soaRefresh = 10
	soaRetry   = 5
	soaExpire  = 3600
)

// zoneContents holds the zone's records for one snapshot.
type zoneContents struct {
	snapshot *Snapshot
	origin   string
	soa      *dns.SOA
	records  []dns.RR // all records except the SOA record
	names    map[string][]dns.RR
}

// buildContents builds the zone's records for a snapshot.
func (z Zone) buildContents(s *Snapshot) *zoneContents {
	c := &zoneContents{snapshot: s, origin: dns.CanonicalName(z.Name), names: map[string][]dns.RR{}}
	ttl := uint32(z.TTL / time.Second)
	head := func(name string, kind uint16) dns.RR_Header {
		return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
	}
	in := func(label string) string { return dns.CanonicalName(label + "." + z.Name) }
	add := func(rr dns.RR) { c.records = append(c.records, rr) }
	servers := z.nameServerNames()
	c.soa = &dns.SOA{Hdr: head(c.origin, dns.TypeSOA), Ns: servers[0], Mbox: in("hostmaster"), Serial: s.Serial,
		Refresh: soaRefresh, Retry: soaRetry, Expire: soaExpire, Minttl: ttl}
	for _, name := range servers {
		add(&dns.NS{Hdr: head(c.origin, dns.TypeNS), Ns: name})
	}
	srvPrefix := "_" + cmp.Or(z.SRVService, "mysql") + "._tcp."
	addTargets := func(label string, to []cluster.NodeName, vips map[cluster.NodeName][]netip.Addr) {
		for _, n := range z.Nodes {
			if !slices.Contains(to, n.Name) {
				continue
			}
			addresses, host := []netip.Addr{n.Address}, in(string(n.Name))
			if own, ok := vips[n.Name]; ok {
				addresses = own
			} else if vip, ok := z.SiteVIPs[n.Name]; ok && n.Name == s.Primary {
				addresses, host = []netip.Addr{vip}, in(z.Primary)
			}
			for _, a := range addresses {
				add(addressRecord(head, in(label), a))
			}
			// Add an SRV record (RFC 2782) for clients that look up the port by service name.
			add(&dns.SRV{Hdr: head(in(srvPrefix+label), dns.TypeSRV), Weight: 1, Port: n.Port, Target: host})
		}
	}
	for _, n := range z.Nodes {
		add(addressRecord(head, in(string(n.Name)), n.Address))
	}
	addTargets(z.Primary, []cluster.NodeName{s.Primary}, nil)
	addTargets(z.Replicas, s.Replicas, s.ReaderVIPs)
	add(&dns.TXT{Hdr: head(in(z.Primary), dns.TypeTXT),
		Txt: []string{fmt.Sprintf("cluster=%s epoch=%d node=%s", z.Cluster, s.Epoch, s.Primary)}})

	c.indexRecord(c.soa)
	for _, rr := range c.records {
		c.indexRecord(rr)
	}
	// The SRV names exist in the zone even when there is no primary or no replica.
	for _, label := range []string{z.Primary, z.Replicas} {
		c.addName(in(srvPrefix + label))
	}
	return c
}

// nameServerNames returns the names for the zone's NS records.
func (z Zone) nameServerNames() (names []string) {
	for _, name := range z.NameServers {
		names = append(names, dns.CanonicalName(name))
	}
	if len(names) == 0 {
		for _, n := range z.Nodes {
			names = append(names, dns.CanonicalName(string(n.Name)+"."+z.Name))
		}
	}
	return names
}

func addressRecord(newHeader func(string, uint16) dns.RR_Header, name string, a netip.Addr) dns.RR {
	if a.Unmap().Is4() {
		return &dns.A{Hdr: newHeader(name, dns.TypeA), A: a.Unmap().AsSlice()}
	}
	return &dns.AAAA{Hdr: newHeader(name, dns.TypeAAAA), AAAA: a.AsSlice()}
}

func (c *zoneContents) indexRecord(rr dns.RR) {
	name := rr.Header().Name
	c.addName(name)
	c.names[name] = append(c.names[name], rr)
}

// addName records that a name and its parent names within the zone exist. A parent name exists even
// if it has no records (RFC 8020).
func (c *zoneContents) addName(name string) {
	for strings.HasSuffix(name, "."+c.origin) || name == c.origin {
		if _, known := c.names[name]; !known {
			c.names[name] = nil
		}
		at, end := dns.NextLabel(name, 0)
		if end {
			return
		}
		name = name[at:]
	}
}

// lookup returns the records of one type for a name, and whether the name exists.
func (c *zoneContents) lookup(name string, recordType uint16) (found []dns.RR, exists bool) {
	all, exists := c.names[name]
	for _, rr := range all {
		if rr.Header().Rrtype == recordType {
			found = append(found, rr)
		}
	}
	return found, exists
}
