// Package binlog defines the event types and the common event header of binary log format version
// 4, which MySQL has used since 5.0 and MariaDB has always used.
//
// It does not read files, and it parses only the bodies of GTID and query events. Callers must
// validate a header's length before using it, because a crashed server can leave arbitrary bytes at
// the end of its log.
package binlog

import "encoding/binary"

// Magic is the byte sequence at the start of every binary log file.
const Magic = "\xfebin"

// HeaderLength is the size of the header of every event, in bytes.
const HeaderLength = 19

// Offsets of the fields in an event header.
const (
	KindOffset     = 4
	ServerIDOffset = 5
	LengthOffset   = 9
	EndPosOffset   = 13 // the field that stores the event's end position in the log
	FlagsOffset    = 17
)

// Kind is the type code of an event.
type Kind byte

// The event types that Baton uses. Type codes of 160 and higher exist only in MariaDB.
const (
	Query              Kind = 2
	Stop               Kind = 3
	Rotate             Kind = 4
	FormatDescription  Kind = 15
	Xid                Kind = 16
	Incident           Kind = 26
	GTID               Kind = 33 // MySQL's GTID event
	AnonymousGTID      Kind = 34
	PreviousGTIDs      Kind = 35
	XAPrepare          Kind = 38
	TransactionPayload Kind = 40 // an event that contains a whole compressed transaction
	TaggedGTID         Kind = 42
	MariaDBGTID        Kind = 162
	GTIDList           Kind = 163
	StartEncryption    Kind = 164 // all events after a StartEncryption event are encrypted
	QueryCompressed    Kind = 165
)

// BeginsTransaction reports whether an event of this type starts a transaction.
func (k Kind) BeginsTransaction() bool {
	switch k {
	case GTID, AnonymousGTID, TaggedGTID, MariaDBGTID:
		return true
	}
	return false
}

// Header is the common header of all events.
type Header struct {
	Kind     Kind
	ServerID uint32
	Length   int64 // size of the whole event, in bytes
}

// ReadHeader parses the first HeaderLength bytes of an event.
func ReadHeader(b []byte) Header {
	return Header{Kind: Kind(b[KindOffset]), ServerID: binary.LittleEndian.Uint32(b[ServerIDOffset:]),
		Length: int64(binary.LittleEndian.Uint32(b[LengthOffset:]))}
}

// IsPlausible reports whether the header can belong to a valid event that fits into the remaining
// bytes.
func (h Header) IsPlausible(remaining int64) bool {
	return h.Kind != 0 && h.Length >= HeaderLength && h.Length <= remaining
}
