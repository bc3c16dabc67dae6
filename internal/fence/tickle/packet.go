package tickle

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

const (
	ipv4HeaderLen = 20
	ipv6HeaderLen = 40
	tcpHeaderLen  = 20

	hopLimit  = 64
	tcpWindow = 1234 // the advertised TCP window; its value is arbitrary
	synFlag   = 0x02
	ackFlag   = 0x10
)

// buildPacket returns a TCP segment without data (RFC 9293), including its IP header (RFC 791, RFC
// 8200). The kernel fills in the IPv4 header checksum.
func buildPacket(from, to netip.AddrPort, n segmentFields) []byte {
	var b []byte
	if from.Addr().Is4() {
		b = make([]byte, ipv4HeaderLen+tcpHeaderLen)
		b[0] = 4<<4 | ipv4HeaderLen/4
		binary.BigEndian.PutUint16(b[2:], ipv4HeaderLen+tcpHeaderLen)
		b[6] = 0x40 // set the IPv4 "don't fragment" flag
		b[8], b[9] = hopLimit, unix.IPPROTO_TCP
		copy(b[12:], from.Addr().AsSlice())
		copy(b[16:], to.Addr().AsSlice())
	} else {
		b = make([]byte, ipv6HeaderLen+tcpHeaderLen)
		b[0] = 6 << 4
		binary.BigEndian.PutUint16(b[4:], tcpHeaderLen)
		b[6], b[7] = unix.IPPROTO_TCP, hopLimit
		copy(b[8:], from.Addr().AsSlice())
		copy(b[24:], to.Addr().AsSlice())
	}

	t := b[len(b)-tcpHeaderLen:]
	binary.BigEndian.PutUint16(t[0:], from.Port())
	binary.BigEndian.PutUint16(t[2:], to.Port())
	binary.BigEndian.PutUint32(t[4:], n.seq)
	binary.BigEndian.PutUint32(t[8:], n.ack)
	t[12], t[13] = tcpHeaderLen/4<<4, n.flags
	binary.BigEndian.PutUint16(t[14:], tcpWindow)
	binary.BigEndian.PutUint16(t[16:], tcpChecksum(from.Addr(), to.Addr(), t))
	return b
}

// tcpChecksum computes the checksum of a TCP segment, including the pseudo header. The segment's
// checksum field must be zero.
func tcpChecksum(from, to netip.Addr, segment []byte) uint16 {
	sum := uint32(unix.IPPROTO_TCP) + uint32(len(segment))
	for _, part := range [][]byte{from.AsSlice(), to.AsSlice(), segment} {
		for ; len(part) >= 2; part = part[2:] {
			sum += uint32(binary.BigEndian.Uint16(part))
		}
		if len(part) == 1 { // RFC 9293 pads the last byte with a zero
			sum += uint32(part[0]) << 8
		}
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
