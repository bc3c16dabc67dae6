package compare

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// loggedPrefix converts a key value to the bytes with which its value in a row event starts, and
// returns the type code that the event must have for the column. ok is false if the encoding is
// unknown; the value then matches any row, which can delay a proof but never cause one.
func (c column) loggedPrefix(value []byte) (prefix []byte, typeCode byte, ok bool) {
	text := string(value)
	integer := func(size int, typeCode byte) ([]byte, byte, bool) {
		n, err := strconv.ParseUint(strings.TrimPrefix(text, "-"), 10, 64)
		if strings.HasPrefix(text, "-") {
			n = -n
		}
		return binary.LittleEndian.AppendUint64(nil, n)[:size], typeCode, err == nil
	}
	var year, month, day, hour, minute, second uint64
	scanTime := func() int {
		n, _ := fmt.Sscanf(text, "%d-%d-%d %d:%d:%d", &year, &month, &day, &hour, &minute, &second)
		return n
	}
	switch c.baseType() {
	case "tinyint":
		return integer(1, 1)
	case "smallint":
		return integer(2, 2)
	case "mediumint":
		return integer(3, 9)
	case "int":
		return integer(4, 3)
	case "bigint":
		return integer(8, 8)
	case "enum":
		return integer(1, 254)
	case "char", "binary":
		return trimPadding(value), 254, true
	case "varchar", "varbinary":
		return trimPadding(value), 15, true
	case "decimal":
		prefix, ok = c.loggedDecimal(text)
		return prefix, 246, ok
	case "date":
		ok = scanTime() == 3
		return binary.LittleEndian.AppendUint64(nil, year<<9|month<<5|day)[:3], 10, ok
	case "datetime":
		ok = scanTime() == 6
		return binary.BigEndian.AppendUint64(nil, 1<<39|(year*13+month)<<22|day<<17|hour<<12|minute<<6|second)[3:], 18, ok
	case "timestamp":
		at, err := time.Parse(time.DateTime, text)
		return binary.BigEndian.AppendUint32(nil, uint32(at.Unix())), 17, err == nil
	}
	return nil, 0, false
}

// trimPadding removes the bytes that a row event omits from the end of a CHAR or BINARY value.
func trimPadding(value []byte) []byte { return bytes.TrimRight(value, " \x00") }

// loggedDecimal encodes the integer part of a DECIMAL that is not negative: big-endian groups of
// nine digits, of which the first can be shorter and contains the sign bit.
func (c column) loggedDecimal(text string) (encoded []byte, ok bool) {
	var precision, scale int
	digits, _, _ := strings.Cut(text, ".")
	if _, err := fmt.Sscanf(c.Type, "decimal(%d,%d)", &precision, &scale); err != nil || digits == "" || len(digits) > precision-scale || precision > 65 {
		return nil, false
	}
	for digits = strings.Repeat("0", precision-scale-len(digits)) + digits; digits != ""; {
		length := (len(digits)-1)%9 + 1
		n, err := strconv.ParseUint(digits[:length], 10, 32)
		if err != nil {
			return nil, false
		}
		encoded, digits = append(encoded, binary.BigEndian.AppendUint32(nil, uint32(n))[4-min((length+1)/2, 4):]...), digits[length:]
	}
	encoded[0] |= 0x80
	return encoded, true
}

// keyMatcher finds the keys to which a row image can belong.
type keyMatcher struct {
	columns []matchedColumn
	keys    map[string][]int // positions in the request, by the logged values of the columns
}

type matchedColumn struct {
	column
	typeCode     byte
	prefixLength int
}

func newKeyMatcher(columns []keyColumn, keys []key) keyMatcher {
	m := keyMatcher{keys: map[string][]int{}}
	logged := make([]key, len(keys))
	for i, c := range columns {
		matched := matchedColumn{column: c.column}
		var prefixes [][]byte
		for _, k := range keys {
			if prefix, typeCode, ok := c.loggedPrefix(k[i]); ok {
				prefixes, matched.typeCode, matched.prefixLength = append(prefixes, prefix), typeCode, len(prefix)
			}
		}
		if len(prefixes) == len(keys) {
			m.columns = append(m.columns, matched)
			for n, prefix := range prefixes {
				logged[n] = append(logged[n], prefix)
			}
		}
	}
	for n, k := range logged {
		m.keys[k.id()] = append(m.keys[k.id()], n)
	}
	return m
}

// match returns ok false if the image lacks a key column or has an unexpected type.
func (m keyMatcher) match(typeCodes []byte, image [][]byte) (positions []int, ok bool) {
	var logged key
	for _, c := range m.columns {
		if c.Position < 0 || c.Position >= len(image) || image[c.Position] == nil || typeCodes[c.Position] != c.typeCode {
			return nil, false
		}
		switch value := image[c.Position]; {
		case c.class() == classString:
			logged = append(logged, trimPadding(value))
		case len(value) >= c.prefixLength:
			logged = append(logged, value[:c.prefixLength])
		default:
			return nil, false
		}
	}
	return m.keys[logged.id()], true
}
