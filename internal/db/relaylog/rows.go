package relaylog

import (
	"math/bits"

	"github.com/baton-db/baton/internal/db/binlog"
)

const tableMap binlog.Kind = 19

// rowLayout is the structure of a row event.
type rowLayout struct {
	images    int  // per row: two in an update
	extraData bool // version 2, which MySQL writes
}

// rowEvents are the write, update and delete events of both versions.
var rowEvents = map[binlog.Kind]rowLayout{
	23: {1, false}, 24: {2, false}, 25: {1, false},
	30: {1, true}, 31: {2, true}, 32: {1, true},
}

// isOpaque reports whether an event holds rows that are not decoded: MySQL's partial JSON updates
// and compressed transactions, and MariaDB's compressed row events.
func isOpaque(k binlog.Kind) bool {
	return k == 39 || k == binlog.TransactionPayload || k >= 166 && k <= 171
}

// table is what a table map event says.
type table struct {
	name    string
	columns []column // nil if a type is unknown
	sample  rowSample
}

// rowSample is the row event of a table that was decoded last.
type rowSample struct {
	layout            rowLayout
	rows, bytes, uses int
}

// column says how long a value is: fixed bytes, or as many as a prefix of that width says.
type column struct{ fixed, prefix int }

// readTable reads a table map event after its table id.
func readTable(c *cursor) *table {
	c.take(2) // flags
	schema := string(c.take(int(c.uint(1))))
	c.take(1)
	t := &table{name: schema + "." + string(c.take(int(c.uint(1))))}
	c.take(1)
	types := c.take(c.packed())
	meta := cursor{rest: c.take(c.packed())}
	for _, kind := range types {
		col, known := readColumn(kind, &meta)
		if !known || meta.short {
			t.columns = nil
			break
		}
		t.columns = append(t.columns, col)
	}
	return t
}

// fixedSizes are the types without metadata: the integers, NULL, YEAR, DATE and the old temporal types.
var fixedSizes = map[byte]int{1: 1, 2: 2, 3: 4, 6: 0, 7: 4, 8: 8, 9: 3, 10: 3, 11: 3, 12: 8, 13: 1, 14: 3}

// temporalSizes are TIMESTAMP, DATETIME and TIME without their fractional seconds.
var temporalSizes = map[byte]int{17: 4, 18: 5, 19: 3}

// readColumn reads the metadata of one column.
func readColumn(kind byte, meta *cursor) (col column, known bool) {
	if size, ok := fixedSizes[kind]; ok {
		return column{fixed: size}, true
	}
	if size, ok := temporalSizes[kind]; ok {
		return column{fixed: size + (int(meta.uint(1))+1)/2}, true
	}
	switch kind {
	case 4, 5: // FLOAT, DOUBLE
		return column{fixed: int(meta.uint(1))}, true
	case 15, 141, 253: // VARCHAR, also compressed
		return stringColumn(meta.uint(2)), true
	case 16: // BIT
		extraBits, bytes := meta.uint(1), meta.uint(1)
		return column{fixed: int(bytes + min(extraBits, 1))}, true
	case 140, 242, 245, 252, 255: // compressed BLOB, VECTOR, JSON, BLOB, GEOMETRY
		width := int(meta.uint(1))
		return column{prefix: width}, width >= 1 && width <= 4
	case 246: // DECIMAL
		precision, scale := int(meta.uint(1)), int(meta.uint(1))
		return column{fixed: decimalSize(precision-scale) + decimalSize(scale)}, precision >= scale
	case 254: // CHAR, ENUM, SET; two inverted bits of the real type extend the length
		realType, length := meta.uint(1), meta.uint(1)
		if realType == 247 || realType == 248 {
			return column{fixed: int(length)}, true
		}
		return stringColumn(length | (^realType&0x30)<<4), true
	}
	return column{}, false
}

func stringColumn(maxBytes uint64) column {
	if maxBytes > 255 {
		return column{prefix: 2}
	}
	return column{prefix: 1}
}

// decimalSize returns the bytes of that many digits: four for every nine, one for every two of the rest.
func decimalSize(digits int) int { return digits/9*4 + (digits%9+1)/2 }

// countRows counts the rows of a row event after its table id.
func (t *table) countRows(c *cursor, layout rowLayout) (rows int, ok bool) {
	c.take(2) // flags
	if layout.extraData {
		c.take(int(c.uint(2)) - 2)
	}
	if c.packed() != len(t.columns) {
		return 0, false
	}
	present := make([][]byte, layout.images)
	for i := range present {
		present[i] = c.take((len(t.columns) + 7) / 8)
	}
	for len(c.rest) > 0 {
		before := len(c.rest)
		for _, columns := range present {
			t.skipImage(c, columns)
		}
		if len(c.rest) == before {
			return 0, false
		}
		rows++
	}
	return rows, !c.short
}

// skipImage skips one row image, which has a NULL bit for each column that is present.
func (t *table) skipImage(c *cursor, present []byte) {
	count := 0
	for i, b := range present {
		count += bits.OnesCount8(b << max(8*(i+1)-len(t.columns), 0)) // without the padding
	}
	nulls, seen := c.take((count+7)/8), 0
	for i, col := range t.columns {
		if c.short {
			return
		}
		if !isSet(present, i) {
			continue
		}
		if !isSet(nulls, seen) {
			c.take(col.fixed + int(c.uint(col.prefix)))
		}
		seen++
	}
}

func isSet(bitmap []byte, i int) bool { return bitmap[i/8]&(1<<(i%8)) != 0 }

// cursor reads an event's body. After a read beyond the end, short is true and all reads give nothing.
type cursor struct {
	rest  []byte
	short bool
}

func (c *cursor) take(n int) (b []byte) {
	if n < 0 || n > len(c.rest) {
		c.rest, c.short = nil, true
		return nil
	}
	b, c.rest = c.rest[:n], c.rest[n:]
	return b
}

// uint reads a little-endian integer of n bytes.
func (c *cursor) uint(n int) (v uint64) {
	for i, b := range c.take(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// packed reads a length-encoded integer of up to three bytes.
func (c *cursor) packed() int {
	v := int(c.uint(1))
	if v == 252 || v == 253 {
		return int(c.uint(v - 250))
	}
	return v
}
