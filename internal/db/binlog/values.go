package binlog

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// ValueKind says how to interpret Value.Text.
type ValueKind uint8

// The kinds of column values.
const (
	Null      ValueKind = iota + 1
	Number              // an integer, a DECIMAL or a YEAR
	Bits                // the unsigned number of a BIT, ENUM or SET
	Float               // the shortest text that gives the same 32-bit number
	Double              // the shortest text that gives the same 64-bit number
	Timestamp           // seconds since 1970
	Temporal            // a DATE, TIME, DATETIME or zero TIMESTAMP, as the server prints it
	JSON                // a document of MySQL's JSON type, as text
	Bytes               // the stored bytes of any other type
)

// MaxValueBytes limits the length of a decoded value.
const MaxValueBytes = 8 << 20

// Value is a decoded column value.
type Value struct {
	Kind ValueKind
	Text string
	// Unsigned is a negative integer's value in an unsigned column. The log does not always say which
	// columns are unsigned.
	Unsigned string
	// Width is the length in bytes of a fixed-length string, whose padding the log omits.
	Width int
	// IsIncomplete means that the value is too long or cannot be decoded. Text has its first bytes.
	IsIncomplete bool
}

// The column type codes of a table map event.
const (
	typeTiny              = 1
	typeShort             = 2
	typeLong              = 3
	typeFloat             = 4
	typeDouble            = 5
	typeOldTimestamp      = 7
	typeLongLong          = 8
	typeInt24             = 9
	typeDate              = 10
	typeOldTime           = 11
	typeOldDateTime       = 12
	typeYear              = 13
	typeNewDate           = 14
	typeBit               = 16
	typeTimestamp         = 17
	typeDateTime          = 18
	typeTime              = 19
	typeCompressedBlob    = 140
	typeCompressedVarchar = 141
	typeJSON              = 245
	typeDecimal           = 246
	typeEnum              = 247
	typeSet               = 248
	typeString            = 254
	typeGeometry          = 255
)

// IsSpatial reports whether the cell has a value of a spatial type.
func (c Cell) IsSpatial() bool { return c.typeCode == typeGeometry && c.data != nil }

// Decode returns the cell's value.
func (c Cell) Decode() Value {
	if c.data == nil {
		return Value{Kind: Null}
	}
	if len(c.data) <= MaxValueBytes && !c.isPartial {
		if v, ok := c.decodeData(); ok {
			return v
		}
	}
	return Value{Kind: Bytes, Text: string(c.data[:min(len(c.data), MaxValueBytes)]), IsIncomplete: true}
}

func (c Cell) decodeData() (v Value, ok bool) {
	switch b := c.data; c.typeCode {
	case typeTiny, typeShort, typeInt24, typeLong, typeLongLong:
		if v = (Value{Kind: Number, Text: strconv.FormatInt(signedLittleEndian(b), 10)}); v.Text[0] == '-' {
			v.Unsigned = strconv.FormatUint(littleEndian(b), 10)
		}
		return v, true
	case typeYear:
		if b[0] == 0 {
			return Value{Kind: Number, Text: "0"}, true
		}
		return Value{Kind: Number, Text: strconv.Itoa(1900 + int(b[0]))}, true
	case typeDecimal:
		text, ok := formatDecimal(b, int(c.meta[0]), int(c.meta[1]))
		return Value{Kind: Number, Text: text}, ok
	case typeFloat:
		return floatValue(Float, float64(math.Float32frombits(uint32(littleEndian(b)))), 32)
	case typeDouble:
		return floatValue(Double, math.Float64frombits(littleEndian(b)), 64)
	case typeBit:
		return Value{Kind: Bits, Text: strconv.FormatUint(bigEndian(b), 10)}, true
	case typeDate, typeNewDate, typeOldTimestamp, typeOldTime, typeOldDateTime:
		return decodeOldTemporal(c.typeCode, b), true
	case typeTimestamp, typeDateTime, typeTime:
		return decodeTemporal(c.typeCode, b, int(c.meta[0]))
	case typeJSON:
		text, ok := formatJSON(b)
		return Value{Kind: JSON, Text: text}, ok
	case typeCompressedBlob, typeCompressedVarchar:
		b, ok = decompressColumn(b)
		return Value{Kind: Bytes, Text: string(b)}, ok
	case typeString:
		if c.meta[0] == typeEnum || c.meta[0] == typeSet {
			return Value{Kind: Bits, Text: strconv.FormatUint(littleEndian(b), 10)}, true
		}
		return Value{Kind: Bytes, Text: string(b), Width: int(c.meta[1]) | int(^c.meta[0]&0x30)<<4}, true
	}
	return Value{Kind: Bytes, Text: string(c.data)}, true
}

func littleEndian(b []byte) uint64 {
	var padded [8]byte
	copy(padded[:], b)
	return binary.LittleEndian.Uint64(padded[:])
}

func signedLittleEndian(b []byte) int64 {
	unused := 64 - 8*len(b)
	return int64(littleEndian(b)) << unused >> unused
}

func bigEndian(b []byte) (n uint64) {
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}

func floatValue(kind ValueKind, f float64, bits int) (Value, bool) {
	return Value{Kind: kind, Text: strconv.FormatFloat(f, 'g', -1, bits)}, !math.IsNaN(f) && !math.IsInf(f, 0)
}

// formatDecimal decodes a DECIMAL, which is stored in groups of nine digits on each side of the
// point. The first bit is set, and a negative number has all bits inverted.
func formatDecimal(b []byte, precision, scale int) (text string, ok bool) {
	if len(b) == 0 || precision < scale || len(b) != decimalSize(precision-scale)+decimalSize(scale) {
		return "", false
	}
	if b = slices.Clone(b); b[0]&0x80 == 0 {
		text = "-"
		for i := range b {
			b[i] = ^b[i]
		}
	}
	b[0] &^= 0x80
	c := eventCursor{unread: b}
	readDigits := func(count int) (digits string) {
		for ; count > 0; count -= 9 {
			group := min(count, 9)
			digits += fmt.Sprintf("%0*d", group, bigEndian(c.readBytes(decimalSize(group))))
		}
		return digits
	}
	whole := precision - scale
	text += cmp.Or(strings.TrimLeft(readDigits(whole%9)+readDigits(whole/9*9), "0"), "0")
	if scale > 0 {
		text += "." + readDigits(scale)
	}
	return text, true
}

// decompressColumn decodes a value of a COMPRESSED column of MariaDB. Its first byte is 0 for an
// uncompressed value. Otherwise that byte has the method, a flag and the size of a length field.
func decompressColumn(b []byte) ([]byte, bool) {
	const methodZlib, flagNoZlibHeader = 8, 8
	c := eventCursor{unread: b}
	header := c.readUint(1)
	if header == 0 {
		return c.unread, true
	}
	length := bigEndian(c.readBytes(int(header & 7)))
	if header>>4 != methodZlib || length > MaxValueBytes {
		return nil, false
	}
	if header&flagNoZlibHeader == 0 {
		c.readBytes(2)
	}
	out := make([]byte, length)
	_, err := io.ReadFull(flate.NewReader(bytes.NewReader(c.unread)), out)
	return out, err == nil
}
