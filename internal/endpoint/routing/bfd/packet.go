package bfd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// State is the state of a BFD session, numbered as in RFC 5880, section 4.1.
type State uint8

const (
	AdminDown State = iota
	Down
	Init
	Up
)

func (s State) String() string {
	return [...]string{"administratively down", "down", "coming up", "up"}[s&3]
}

// Diagnostic is the reason why a BFD session last left the state Up (RFC 5880, section 4.1).
type Diagnostic uint8

const (
	NoDiagnostic         Diagnostic = 0
	DetectionTimeExpired Diagnostic = 1
	NeighborDown         Diagnostic = 3
	PathDown             Diagnostic = 5
	AdministrativelyDown Diagnostic = 7
)

func (d Diagnostic) String() string {
	switch d {
	case NoDiagnostic:
		return "no diagnostic"
	case DetectionTimeExpired:
		return "no packet was received within the detection time"
	case NeighborDown:
		return "the neighbour signalled that the session is down"
	case PathDown:
		return "the path is down"
	case AdministrativelyDown:
		return "the session was administratively shut down"
	}
	return fmt.Sprintf("diagnostic %d", uint8(d))
}

// Packet is a BFD control packet. Intervals have microsecond resolution.
type Packet struct {
	Diagnostic        Diagnostic
	State             State
	Poll              bool
	Final             bool
	Demand            bool
	Multiplier        uint8
	MyDiscriminator   uint32        // The sender's ID for the session.
	YourDiscriminator uint32        // The receiver's ID for the session; 0 if not known yet.
	DesiredTx         time.Duration // the sender's desired transmit interval
	RequiredRx        time.Duration // The sender's minimum receive interval; 0 asks for no periodic packets.
}

const (
	packetSize = 24
	version    = 1

	flagPoll           = 0x20
	flagFinal          = 0x10
	flagAuthentication = 0x04
	flagDemand         = 0x02
	flagMultipoint     = 0x01
)

// Parse decodes a BFD control packet. It rejects the packets that RFC 5880, section 6.8.6 says to
// discard in every session state. It also rejects authenticated packets, because authentication is
// not supported.
func Parse(b []byte) (Packet, error) {
	if len(b) < packetSize {
		return Packet{}, fmt.Errorf("the BFD packet has %d bytes, but the minimum is %d", len(b), packetSize)
	}
	flags, length := b[1], int(b[3])
	switch {
	case b[0]>>5 != version:
		return Packet{}, fmt.Errorf("unsupported BFD version %d", b[0]>>5)
	case length < packetSize || length > len(b):
		return Packet{}, fmt.Errorf("invalid length field %d in a packet of %d bytes", length, len(b))
	case b[2] == 0:
		return Packet{}, errors.New("invalid BFD packet: the detection multiplier is 0")
	case flags&flagMultipoint != 0:
		return Packet{}, errors.New("invalid BFD packet: the multipoint flag is set")
	case flags&flagAuthentication != 0:
		return Packet{}, errors.New("the BFD packet uses authentication, which is not supported")
	}

	p := Packet{
		Diagnostic: Diagnostic(b[0] & 0x1f), State: State(flags >> 6),
		Poll: flags&flagPoll != 0, Final: flags&flagFinal != 0, Demand: flags&flagDemand != 0,
		Multiplier: b[2], MyDiscriminator: binary.BigEndian.Uint32(b[4:]), YourDiscriminator: binary.BigEndian.Uint32(b[8:]),
		DesiredTx: readMicroseconds(b[12:]), RequiredRx: readMicroseconds(b[16:]),
	}

	switch {
	case p.MyDiscriminator == 0:
		return Packet{}, errors.New("invalid BFD packet: the sender's discriminator (session ID) is 0")
	case p.YourDiscriminator == 0 && p.State != Down && p.State != AdminDown:
		return Packet{}, fmt.Errorf("invalid BFD packet: the session state is %s, but the receiver's discriminator (session ID) is 0", p.State)
	}

	return p, nil
}

func readMicroseconds(b []byte) time.Duration {
	return time.Duration(binary.BigEndian.Uint32(b)) * time.Microsecond
}

// AppendEncoded appends the encoded packet to b. The encoded packet always says that this host
// accepts no BFD echo packets.
func (p Packet) AppendEncoded(b []byte) []byte {
	flags := byte(p.State)<<6 | flagIf(p.Poll, flagPoll) | flagIf(p.Final, flagFinal) | flagIf(p.Demand, flagDemand)
	b = append(b, version<<5|byte(p.Diagnostic)&0x1f, flags, p.Multiplier, packetSize)
	b = binary.BigEndian.AppendUint32(b, p.MyDiscriminator)
	b = binary.BigEndian.AppendUint32(b, p.YourDiscriminator)
	b = binary.BigEndian.AppendUint32(b, uint32(p.DesiredTx/time.Microsecond))
	b = binary.BigEndian.AppendUint32(b, uint32(p.RequiredRx/time.Microsecond))
	return binary.BigEndian.AppendUint32(b, 0)
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}
