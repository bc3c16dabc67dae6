package binlog

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The value types of MySQL's binary JSON format.
const (
	jsonSmallObject = iota
	jsonLargeObject
	jsonSmallArray
	jsonLargeArray
	jsonLiteral
	jsonInt16
	jsonUint16
	jsonInt32
	jsonUint32
	jsonInt64
	jsonUint64
	jsonDouble
	jsonString
	jsonOpaque = 15 // a value of an SQL type
)

// maxJSONDepth is above the server's limit of 100. It ends a cycle in a damaged document.
const maxJSONDepth = 128

var jsonLiterals = []string{"null", "true", "false"}

// jsonScalarSizes contains the sizes of the fixed-length types.
var jsonScalarSizes = map[byte]int{jsonLiteral: 1, jsonInt16: 2, jsonUint16: 2, jsonInt32: 4, jsonUint32: 4, jsonInt64: 8, jsonUint64: 8, jsonDouble: 8}

// formatJSON converts a binary JSON document to text.
func formatJSON(b []byte) (string, bool) {
	if len(b) == 0 {
		return "null", true
	}
	var w jsonWriter
	ok := w.writeValue(b[0], b[1:], 0)
	return w.String(), ok
}

// jsonWriter builds the text of a document. Its methods return false if the document is invalid or
// too long.
type jsonWriter struct{ strings.Builder }

func (w *jsonWriter) writeValue(kind byte, b []byte, depth int) bool {
	if depth > maxJSONDepth || w.Len() > MaxValueBytes || len(b) < max(jsonScalarSizes[kind], 1) {
		return false
	}
	switch scalar := b[:jsonScalarSizes[kind]]; kind {
	case jsonSmallObject, jsonSmallArray:
		return w.writeContainer(kind == jsonSmallObject, 2, b, depth)
	case jsonLargeObject, jsonLargeArray:
		return w.writeContainer(kind == jsonLargeObject, 4, b, depth)
	case jsonLiteral:
		if int(b[0]) >= len(jsonLiterals) {
			return false
		}
		w.WriteString(jsonLiterals[b[0]])
	case jsonInt16, jsonInt32, jsonInt64:
		w.WriteString(strconv.FormatInt(signedLittleEndian(scalar), 10))
	case jsonUint16, jsonUint32, jsonUint64:
		w.WriteString(strconv.FormatUint(littleEndian(scalar), 10))
	case jsonDouble:
		w.WriteString(formatJSONDouble(math.Float64frombits(littleEndian(scalar))))
	case jsonString:
		text, ok := readVarBytes(b)
		w.writeQuoted(string(text))
		return ok
	case jsonOpaque:
		data, ok := readVarBytes(b[1:])
		return ok && w.writeOpaque(b[0], data)
	default:
		return false
	}
	return true
}

// writeContainer writes an object or an array, whose counts and offsets have width bytes.
func (w *jsonWriter) writeContainer(isObject bool, width int, b []byte, depth int) bool {
	from := func(offset uint64) []byte { return b[min(offset, uint64(len(b))):] }
	entries := eventCursor{unread: b}
	count := int(entries.readUint(width))
	entries.readBytes(width) // skip the size
	brackets, keys := "[]", eventCursor{}
	if isObject {
		brackets, keys.unread = "{}", entries.readBytes(count*(width+2))
	}
	w.WriteByte(brackets[0])
	for i := range count {
		if i > 0 {
			w.WriteString(", ")
		}
		var key eventCursor
		if isObject {
			key.unread = from(keys.readUint(width))
			w.writeQuoted(string(key.readBytes(int(keys.readUint(2)))))
			w.WriteString(": ")
		}
		kind, value := byte(entries.readUint(1)), entries.readBytes(width)
		if size := jsonScalarSizes[kind]; size == 0 || size > width { // a smaller value is in the entry itself
			value = from(littleEndian(value))
		}
		if key.truncated || entries.truncated || !w.writeValue(kind, value, depth+1) {
			return false
		}
	}
	w.WriteByte(brackets[1])
	return !entries.truncated
}

func (w *jsonWriter) writeOpaque(typeCode byte, b []byte) bool {
	const base64LineBytes = 57
	sign, packed := splitSign(int64(littleEndian(b)))
	whole, fraction := packed>>24, formatFraction(packed&(1<<24-1), maxFractionDigits)
	switch typeCode {
	case typeDecimal:
		if len(b) < 2 {
			return false
		}
		text, ok := formatDecimal(b[2:], int(b[0]), int(b[1]))
		w.WriteString(text)
		return ok
	case typeDate:
		w.writeQuoted(formatDate(whole))
	case typeOldTime:
		w.writeQuoted(sign + formatClock(whole) + fraction)
	case typeOldDateTime, typeOldTimestamp:
		w.writeQuoted(formatDateTime(whole) + fraction)
	default:
		var lines []string
		for line := range slices.Chunk(b, base64LineBytes) {
			lines = append(lines, base64.StdEncoding.EncodeToString(line))
		}
		w.writeQuoted(fmt.Sprintf("base64:type%d:%s", typeCode, strings.Join(lines, "\n")))
	}
	return true
}

func (w *jsonWriter) writeQuoted(s string) {
	w.WriteByte('"')
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
			w.Write([]byte{'\\', `"\bfnrt`[i]})
		} else if c < ' ' {
			fmt.Fprintf(w, `\u%04x`, c)
		} else {
			w.WriteByte(c)
		}
	}
	w.WriteByte('"')
}

// formatJSONDouble uses the same notation as the server, whose JSON parser can round two notations of
// one number differently.
func formatJSONDouble(f float64) string {
	text := strconv.FormatFloat(f, 'f', -1, 64)
	switch size, isWhole := math.Abs(f), f == math.Trunc(f); {
	case size != 0 && size < 1e-15, size >= 1e15 && isWhole:
		return strings.Replace(strconv.FormatFloat(f, 'e', -1, 64), "+", "", 1)
	case isWhole:
		return text + ".0"
	}
	return text
}

// readVarBytes reads bytes that follow their variable-length size.
func readVarBytes(b []byte) ([]byte, bool) {
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil, false
	}
	return b[n:][:length], true
}
