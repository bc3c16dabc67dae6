package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// BGP configures the BGP speaker that runs in the agent of every data node. The speaker tells the
// host's routers about the VIPs that are bound on the loopback interface.
type BGP struct {
	AS          int           `key:"as"`
	RouterID    netip.Addr    `key:"router_id"`
	Listen      int           `key:"listen"`
	NextHops    []string      `key:"next_hops"`
	Communities []string      `key:"communities"`
	LocalPref   int           `key:"local_pref"`
	Neighbors   []BGPNeighbor `key:"neighbors"`
}

// BGPNeighbor configures one BGP neighbor of the host.
type BGPNeighbor struct {
	Address       netip.Addr    `key:"address"`
	AS            int           `key:"as"`
	Port          int           `key:"port"`
	LocalAddress  netip.Addr    `key:"local_address"`
	PasswordFile  string        `key:"password_file"`
	Hops          int           `key:"hops"`
	TTLSecurity   bool          `key:"ttl_security"`
	HoldTime      time.Duration `key:"hold_time"`
	BFD           time.Duration `key:"bfd"`
	BFDMultiplier int           `key:"bfd_multiplier"`
}

func bgpKeys() []Key {
	const block, router = "endpoints[].bgp", "endpoints[].bgp.neighbors[]"
	return []Key{
		newKey(block+".as", Integer).withRange("0", "4294967295").sameOnAllNodes().withExample("65001").
			asRequiredWithHint("specify the AS number of the data nodes, such as 65001").
			withDoc("The AS number of the data nodes. A BGP speaker in the agent announces the VIPs on lo to the routers in the neighbors list. It announces each VIP as /32 or /128, and only while this host has the VIP. The metric (MED) of an announcement is 4000000000 minus the epoch, so that routers prefer the newer of two announcements."),
		newKey(block+".router_id", IP).withExample("10.77.0.11").
			withDoc("The BGP router ID, in the form of an IPv4 address. It must be different on every node. If empty, the node's own address is used, provided that it is IPv4."),
		newKey(block+".listen", Integer).withDefault("0").withRange("0", "65535").sameOnAllNodes().
			withDoc("The port on which the speaker accepts connections from routers, such as 179. With 0, the speaker does not listen and only connects to the routers."),
		newKey(block+".next_hops", StringList).withExample("[\"fd77::11\"]").
			withFormat(isIPAddress, "is not an IP address", "use an address of this host, such as 10.77.0.11").
			withDoc("The next hops of the announced routes, at most one for each address family. If empty, this host's address in the BGP session is used, which must be of the same family as the VIP."),
		newKey(block+".communities", StringList).sameOnAllNodes().withExample("[\"65001:50\", \"65001:1:2\"]").
			withFormat(isBGPCommunity, "is not a valid BGP community", "use a value such as 65001:50, or 65001:1:2 for a large community").
			withDoc("The standard and large communities attached to the announcements. A host that is about to release a VIP automatically adds 65535:0 (graceful shutdown)."),
		newKey(block+".local_pref", Integer).withDefault("0").withRange("0", "4294967295").sameOnAllNodes().
			withDoc("The local preference sent to neighbours in the same AS. 0 means the usual default of 100."),
		newKey(block+".neighbors", BlockList).sameOnAllNodes().
			withDoc("The routers to announce to. Clients can reach the VIP as soon as one router has the announcement. Each router without a session, or whose BFD session is down, is reported."),
		newKey(router+".address", IP).asRequiredWithHint("specify the address of the router").sameOnAllNodes().withExample("10.77.0.1").
			withUniqueValues("list each router only once").
			withDoc("The router's address."),
		newKey(router+".as", Integer).asRequiredWithHint("specify the AS number of the router").withRange("1",
			"4294967295").sameOnAllNodes().withExample("65000").
			withDoc("The router's AS number."),
		newKey(router+".port", Integer).withDefault("179").withRange("1", "65535").sameOnAllNodes().withDoc("The port on which the router listens."),
		newKey(router+".local_address", IP).withExample("10.77.0.11").
			withDoc("This host's address in the BGP session. If empty, Baton uses the source address of the route to the router."),
		newKey(router+".password_file", File).
			withDoc("The file that contains the session password (TCP MD5, RFC 2385). If empty, no password is used."),
		newKey(router+".hops", Integer).withDefault("0").withRange("0", "254").sameOnAllNodes().
			withDoc("The maximum number of other routers between this host and the neighbour."),
		newKey(router+".ttl_security", Boolean).withDefault("false").sameOnAllNodes().
			withDoc("Both ends reject packets that have travelled further than hops: allows (GTSM, RFC 5082). The router must enable it too."),
		newKey(router+".hold_time", Duration).withDefault("9s").withRange("3s", "18h").sameOnAllNodes().
			withDoc("The BGP hold time, in whole seconds. The session ends if nothing is received for this long; three keepalives are sent in that time. The lower value of the two ends applies. Without BFD, only the hold time detects a failure."),
		newKey(router+".bfd", Duration).withDefault("0s").withRange("0s", "10s").sameOnAllNodes().withExample("50ms").
			withDoc("The interval at which BFD packets are sent and expected (RFC 5880, single hop). The longer interval of the two ends applies. 0s disables BFD. If BFD is enabled, no other BFD daemon, such as FRR's bfdd, may run on the host."),
		newKey(router+".bfd_multiplier", Integer).withDefault("3").withRange("1", "255").sameOnAllNodes().
			withDoc("The number of consecutive BFD packets that may be missed."),
	}
}

// EffectiveRouterID returns this node's BGP router ID: the configured one, or else the node's
// address.
func (c *Config) EffectiveRouterID(b BGP) netip.Addr {
	if b.RouterID.IsValid() {
		return b.RouterID
	}
	if own, ok := c.NodeByName(c.Node); ok {
		return own.Address
	}
	return netip.Addr{}
}

// NextHopAddresses returns the parsed next hops.
func (b BGP) NextHopAddresses() []netip.Addr { return parseValidItems(b.NextHops, parseAddress) }

// ParsedCommunities returns the configured standard and large communities as numbers.
func (b BGP) ParsedCommunities() (standard []uint32, large [][3]uint32) {
	for _, text := range b.Communities {
		switch n, _ := parseBGPCommunity(text); len(n) {
		case 2:
			standard = append(standard, n[0]<<16|n[1])
		case 3:
			large = append(large, [3]uint32(n))
		}
	}
	return standard, large
}

// parseBGPCommunity parses a BGP community: two 16-bit numbers, or three 32-bit numbers for a large
// community.
func parseBGPCommunity(text string) ([]uint32, bool) {
	parts := strings.Split(text, ":")
	bits := 16
	if len(parts) == 3 {
		bits = 32
	}
	var all []uint32
	for _, p := range parts {
		n, err := strconv.ParseUint(p, 10, bits)
		if err != nil {
			return nil, false
		}
		all = append(all, uint32(n))
	}
	return all, len(all) == 2 || len(all) == 3
}

func isBGPCommunity(text string) bool { _, ok := parseBGPCommunity(text); return ok }

func addressFamilyMatcher(a netip.Addr) func(netip.Addr) bool {
	return func(b netip.Addr) bool { return a.Is4() == b.Is4() }
}

func (l *loader) validateBGP(block string, endpoint Endpoint) {
	b := endpoint.BGP
	l.requireLoopbackVIP(block, "announces", endpoint, l.cfg.announceableVIPs(endpoint))
	for i, e := range l.cfg.Endpoints {
		if other := listEntryPath("endpoints", i, "bgp"); l.isKeySet(other) && (endpoint.Site == "" || e.IsActiveIn(endpoint.Site)) {
			if other != block {
				l.reportError(block, "a host can have only one BGP speaker, and "+other+" already defines it", "add the neighbours there")
			}
			break
		}
	}

	if id := l.cfg.EffectiveRouterID(b); !id.Is4() || id.IsUnspecified() {
		l.reportError(block+".router_id", fmt.Sprintf("%s is not a valid router ID", id),
			"use the form of an IPv4 address, with a different value on every node")
	}
	taken := map[bool]bool{} // address families in use; the key is true for IPv4
	for i, text := range b.NextHops {
		a, err := netip.ParseAddr(text)
		if err == nil && taken[a.Is4()] {
			l.reportError(listEntryPath(block+".next_hops", i, ""), text+" is the second next hop of its address family", "specify at most one for each family")
		}
		taken[a.Is4()] = taken[a.Is4()] || err == nil
	}

	l.validateBGPNeighbors(block, b)
	for _, a := range l.cfg.announceableVIPs(endpoint) {
		if len(b.Neighbors) > 0 && !slices.ContainsFunc(b.NextHopAddresses(), addressFamilyMatcher(a)) &&
			!slices.ContainsFunc(b.Neighbors, func(n BGPNeighbor) bool { return addressFamilyMatcher(a)(n.Address) }) {
			l.reportError(block+".neighbors", fmt.Sprintf("%s cannot be announced to any neighbour", a),
				"add a neighbour with an address of that family, or add such an address of this host to next_hops:")
		}
	}
}

func (l *loader) validateBGPNeighbors(block string, b BGP) {
	if len(b.Neighbors) == 0 {
		l.reportError(block+".neighbors", "is missing", "list the routers, such as {address: 10.77.0.1, as: 65000}")
	}
	hasInternalNeighbor := false
	for i, n := range b.Neighbors {
		path := listEntryPath(block+".neighbors", i, "")
		if n.Address.IsLinkLocalUnicast() {
			l.reportError(path+".address", n.Address.String()+" is link-local", "use another address of the router")
		}
		if n.LocalAddress.IsValid() && n.LocalAddress.Is4() != n.Address.Is4() {
			l.reportError(path+".local_address", fmt.Sprintf("%s and %s belong to different address families", n.LocalAddress, n.Address),
				"use addresses of the same family")
		}
		hasInternalNeighbor = hasInternalNeighbor || n.AS == b.AS
		if n.HoldTime%time.Second != 0 {
			l.reportError(path+".hold_time", fmt.Sprintf("%s is not a whole number of seconds", n.HoldTime), "use whole seconds")
		}
		if n.BFD > 0 && n.Hops > 0 {
			l.reportError(path+".bfd", "BFD supports only a single hop, but hops: allows more", "remove one of them")
		}
		if n.BFD > 0 && n.BFD < 10*time.Millisecond {
			l.reportError(path+".bfd", fmt.Sprintf("%s is too short for a host to send packets reliably", n.BFD),
				"use at least 10ms; 50ms is recommended if the agent runs with real-time priority")
		}
	}

	if b.LocalPref > 0 && len(b.Neighbors) > 0 && !hasInternalNeighbor {
		l.reportError(block+".local_pref", "is sent only to neighbours in the same AS, and no such neighbour is configured",
			"remove it; routers in another AS use the communities and the metric")
	}
}
