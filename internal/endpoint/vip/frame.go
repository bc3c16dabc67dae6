package vip

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
)

// EtherType values from linux/if_ether.h.
const (
	etherARP  = 0x0806
	etherIPv6 = 0x86dd
)

const (
	etherLen     = 14
	arpLen       = etherLen + 28
	ipv6Len      = 40
	ndMessageLen = 24 // length of a neighbour discovery message without options (RFC 4861 4.3, 4.4)
	linkOptLen   = 8  // length of the link-layer address option for Ethernet (RFC 4861 4.6.1)

	arpRequest = 1
	arpReply   = 2

	protoICMPv6 = 58
	ndSolicit   = 135
	ndAdvert    = 136
	ndHopLimit  = 255 // this hop limit proves that no router forwarded the packet (RFC 4861 7.1)

	flagOverride      = 0x20
	optSourceLinkAddr = 1
	optTargetLinkAddr = 2
)

func broadcastMAC() net.HardwareAddr { return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff} }

func zeroMAC() net.HardwareAddr { return make(net.HardwareAddr, 6) }

// announcementFrames returns the Ethernet frames that tell neighbours that ip belongs to mac.
//
// For IPv4 (RFC 5227 3), it returns a gratuitous ARP request and a gratuitous ARP reply. The reply
// has the sender's own address as its target. Linux would treat a reply with another target as an
// ordinary reply, and would ignore it if the ARP entry changed less than a second ago.
//
// For IPv6 (RFC 4861 7.2.6), it returns an unsolicited neighbour advertisement with the override
// flag.
func announcementFrames(ip netip.Addr, mac net.HardwareAddr) [][]byte {
	if ip.Is6() {
		return [][]byte{advertisementFrame(ip, mac)}
	}
	return [][]byte{
		arpFrame(arpRequest, mac, ip, zeroMAC(), ip),
		arpFrame(arpReply, mac, ip, mac, ip),
	}
}

// neighbourQueryFrame returns the ARP request or neighbour solicitation for ip. A query without a
// source address is a duplicate address probe, which changes no neighbour entry (RFC 5227 2.1.1,
// RFC 4862 5.4.2). However, the owner of an IPv6 address replies to such a probe by multicast,
// which updates all hosts on the link. If the query has a source address, the owner replies only to
// the sender.
func neighbourQueryFrame(ip netip.Addr, mac net.HardwareAddr, source netip.Addr) []byte {
	if ip.Is6() {
		if !source.IsValid() {
			source = netip.IPv6Unspecified()
		}
		return solicitationFrame(ip, mac, source)
	}
	return arpFrame(arpRequest, mac, netip.IPv4Unspecified(), zeroMAC(), ip)
}

func ethernetHeader(dst, src net.HardwareAddr, proto uint16, payload int) []byte {
	f := make([]byte, etherLen, etherLen+payload)
	copy(f, dst)
	copy(f[6:], src)
	binary.BigEndian.PutUint16(f[12:], proto)
	return f
}

// arpFrame builds a broadcast ARP packet for IPv4 over Ethernet, RFC 826.
func arpFrame(op uint16, senderMAC net.HardwareAddr, senderIP netip.Addr, targetMAC net.HardwareAddr, targetIP netip.Addr) []byte {
	f := ethernetHeader(broadcastMAC(), senderMAC, etherARP, 28)
	f = append(f, 0, 1, 8, 0, 6, 4) // ARP header: hardware type Ethernet, protocol IPv4, and both address lengths
	f = binary.BigEndian.AppendUint16(f, op)
	f = append(append(f, senderMAC...), senderIP.AsSlice()...)
	return append(append(f, targetMAC...), targetIP.AsSlice()...)
}

func advertisementFrame(ip netip.Addr, mac net.HardwareAddr) []byte {
	allNodes := netip.IPv6LinkLocalAllNodes()
	icmp := make([]byte, 8, ndMessageLen+linkOptLen)
	icmp[0], icmp[4] = ndAdvert, flagOverride
	icmp = append(icmp, ip.AsSlice()...)
	icmp = append(append(icmp, optTargetLinkAddr, 1), mac...)
	return icmpv6Frame(multicastMAC(allNodes), mac, ip, allNodes, icmp)
}

func solicitationFrame(ip netip.Addr, mac net.HardwareAddr, source netip.Addr) []byte {
	icmp := make([]byte, 8, ndMessageLen+linkOptLen)
	icmp[0] = ndSolicit
	icmp = append(icmp, ip.AsSlice()...)
	if !source.IsUnspecified() { // RFC 4861 4.3 forbids the link-layer option if the source address is unspecified
		icmp = append(append(icmp, optSourceLinkAddr, 1), mac...)
	}
	group := solicitedNodeGroup(ip)
	return icmpv6Frame(multicastMAC(group), mac, source, group, icmp)
}

func icmpv6Frame(dstMAC, srcMAC net.HardwareAddr, src, dst netip.Addr, icmp []byte) []byte {
	binary.BigEndian.PutUint16(icmp[2:], icmpv6Checksum(src, dst, icmp))
	f := ethernetHeader(dstMAC, srcMAC, etherIPv6, ipv6Len+len(icmp))
	f = append(f, 0x60, 0, 0, 0)
	f = binary.BigEndian.AppendUint16(f, uint16(len(icmp)))
	f = append(f, protoICMPv6, ndHopLimit)
	f = append(append(f, src.AsSlice()...), dst.AsSlice()...)
	return append(f, icmp...)
}

// solicitedNodeGroup returns the solicited-node multicast group of an IPv6 address (RFC 4291
// 2.7.1).
func solicitedNodeGroup(ip netip.Addr) netip.Addr {
	b := netip.MustParseAddr("ff02::1:ff00:0").As16()
	a := ip.As16()
	copy(b[13:], a[13:])
	return netip.AddrFrom16(b)
}

// multicastMAC returns the Ethernet address of an IPv6 multicast group (RFC 2464 7).
func multicastMAC(group netip.Addr) net.HardwareAddr {
	b := group.As16()
	return append(net.HardwareAddr{0x33, 0x33}, b[12:]...)
}

// icmpv6Checksum returns the checksum over the pseudo-header (RFC 8200 8.1) and an ICMPv6 message
// whose checksum field is 0.
func icmpv6Checksum(src, dst netip.Addr, icmp []byte) uint16 {
	sum := uint32(len(icmp)) + protoICMPv6
	for _, part := range [][]byte{src.AsSlice(), dst.AsSlice(), icmp} {
		for len(part) > 1 {
			sum += uint32(binary.BigEndian.Uint16(part))
			part = part[2:]
		}
		if len(part) == 1 {
			sum += uint32(part[0]) << 8
		}
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// addressOwnershipClaim states that an IP address belongs to a MAC address, according to a received frame.
type addressOwnershipClaim struct {
	ip  netip.Addr
	mac net.HardwareAddr
}

// parseOwnershipClaim returns the address that the sender of an Ethernet frame claims to own. That is the
// sender address of an ARP packet, the target of a neighbour advertisement, or the source of a
// neighbour solicitation.
func parseOwnershipClaim(frame []byte) (addressOwnershipClaim, bool) {
	if len(frame) < etherLen {
		return addressOwnershipClaim{}, false
	}
	switch binary.BigEndian.Uint16(frame[12:]) {
	case etherARP:
		return parseARPClaim(frame)
	case etherIPv6:
		return parseNDClaim(frame)
	}
	return addressOwnershipClaim{}, false
}

func parseARPClaim(f []byte) (addressOwnershipClaim, bool) {
	if len(f) < arpLen || !bytes.Equal(f[etherLen:etherLen+6], []byte{0, 1, 8, 0, 6, 4}) {
		return addressOwnershipClaim{}, false
	}
	ip := netip.AddrFrom4([4]byte(f[etherLen+14:]))
	if ip.IsUnspecified() { // a duplicate address probe has no sender address
		return addressOwnershipClaim{}, false
	}
	return addressOwnershipClaim{ip, bytes.Clone(f[etherLen+8 : etherLen+14])}, true
}

// parseNDClaim parses a neighbour discovery packet. It accepts only packets that are valid under
// RFC 4861 7.1.
func parseNDClaim(f []byte) (addressOwnershipClaim, bool) {
	if len(f) < etherLen+ipv6Len+ndMessageLen {
		return addressOwnershipClaim{}, false
	}
	ip6, icmp := f[etherLen:etherLen+ipv6Len], f[etherLen+ipv6Len:]
	length := int(binary.BigEndian.Uint16(ip6[4:]))
	if ip6[0]>>4 != 6 || ip6[6] != protoICMPv6 || ip6[7] != ndHopLimit || length < ndMessageLen ||
		length > len(icmp) || icmp[1] != 0 {
		return addressOwnershipClaim{}, false
	}
	icmp = icmp[:length] // the remaining bytes are padding
	src, dst := netip.AddrFrom16([16]byte(ip6[8:])), netip.AddrFrom16([16]byte(ip6[24:]))
	if icmpv6Checksum(src, dst, icmp) != 0 {
		return addressOwnershipClaim{}, false
	}
	var ip netip.Addr
	var option byte
	switch icmp[0] {
	case ndAdvert:
		ip, option = netip.AddrFrom16([16]byte(icmp[8:])), optTargetLinkAddr
	case ndSolicit:
		ip, option = src, optSourceLinkAddr
	default:
		return addressOwnershipClaim{}, false
	}

	if ip.IsUnspecified() || ip.IsMulticast() {
		return addressOwnershipClaim{}, false
	}
	mac := findLinkLayerOption(icmp[ndMessageLen:], option)
	if mac == nil {
		mac = bytes.Clone(f[6:12])
	}
	return addressOwnershipClaim{ip, mac}, true
}

// findLinkLayerOption returns the link-layer address option of the given kind (RFC 4861 4.6), or
// nil.
func findLinkLayerOption(options []byte, kind byte) net.HardwareAddr {
	for len(options) >= linkOptLen {
		n := int(options[1]) * 8
		if n == 0 || n > len(options) {
			return nil
		}
		if options[0] == kind && n == linkOptLen {
			return bytes.Clone(options[2:8])
		}
		options = options[n:]
	}
	return nil
}
