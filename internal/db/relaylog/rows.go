package relaylog

import (
	"math/bits"

	"github.com/baton-db/baton/internal/db/binlog"
)

const tableMapEvent binlog.Kind = 19

// rowLayout is the structure of a row event.
type rowLayout struct {
	images    int  // row images per row; an update has two
	extraData bool // version 2, which MySQL writes
}

// rowEvents maps the write, update and delete events of both versions to their layout.
var rowEvents = map[binlog.Kind]rowLayout{
	23: {1, false}, 24: {2, false}, 25: {1, false},
	30: {1, true}, 31: {2, true}, 32: {1, true},
}

// hasUndecodableRows reports whether an event contains rows that this package cannot decode:
// MySQL's partial JSON updates and compressed transactions, and MariaDB's compressed row events.
func hasUndecodableRows(k binlog.Kind) bool {
	return k == 39 || k == binlog.TransactionPayload || k >= 166 && k <= 171
}

// tableInfo contains the table name and column sizes from a table map event.
type tableInfo struct {
	name    string
	columns []columnSize // nil if a column type is unknown
	sample  rowSample
}

// rowSample describes the most recently decoded row event of a table.
type rowSample struct {
	layout            rowLayout
	rows, bytes, uses int
}

// columnSize describes the length of a column value: either a fixed number of bytes, or a length
// prefix of the given width.
type columnSize struct{ fixed, prefix int }

// readTable parses a table map event. The cursor must be positioned after the table ID.
func readTable(c *cursor) *tableInfo {
	c.readBytes(2) // flags
	schema := string(c.readBytes(int(c.readUint(1))))
	c.readBytes(1)
	t := &tableInfo{name: schema + "." + string(c.readBytes(int(c.readUint(1))))}
	c.readBytes(1)
	types := c.readBytes(c.readPackedInt())
	meta := cursor{rest: c.readBytes(c.readPackedInt())}
	for _, kind := range types {
		col, known := readColumn(kind, &meta)
		if !known || meta.truncated {
			t.columns = nil
			break
		}
		t.columns = append(t.columns, col)
	}
	return t
}

// fixedSizes contains the value sizes of the column types without metadata: the integers, NULL,
// YEAR, DATE and the old temporal types.
var fixedSizes = map[byte]int{1: 1, 2: 2, 3: 4, 6: 0, 7: 4, 8: 8, 9: 3, 10: 3, 11: 3, 12: 8, 13: 1, 14: 3}

// temporalSizes contains the value sizes of TIMESTAMP, DATETIME and TIME without fractional
// seconds.
var temporalSizes = map[byte]int{17: 4, 18: 5, 19: 3}

// readColumn reads the metadata of one column.
func readColumn(kind byte, meta *cursor) (col columnSize, known bool) {
	if size, ok := fixedSizes[kind]; ok {
		return columnSize{fixed: size}, true
	}
	if size, ok := temporalSizes[kind]; ok {
		return columnSize{fixed: size + (int(meta.readUint(1))+1)/2}, true
	}
	switch kind {
	case 4, 5: // FLOAT, DOUBLE
		return columnSize{fixed: int(meta.readUint(1))}, true
	case 15, 141, 253: // VARCHAR, also compressed
		return stringColumn(meta.readUint(2)), true
	case 16: // BIT
		extraBits, bytes := meta.readUint(1), meta.readUint(1)
		return columnSize{fixed: int(bytes + min(extraBits, 1))}, true
	case 140, 242, 245, 252, 255: // compressed BLOB, VECTOR, JSON, BLOB, GEOMETRY
		width := int(meta.readUint(1))
		return columnSize{prefix: width}, width >= 1 && width <= 4
	case 246: // DECIMAL
		precision, scale := int(meta.readUint(1)), int(meta.readUint(1))
		return columnSize{fixed: decimalSize(precision-scale) + decimalSize(scale)}, precision >= scale
	case 254: // CHAR, ENUM, SET; two inverted bits of the real type extend the length
		realType, length := meta.readUint(1), meta.readUint(1)
		if realType == 247 || realType == 248 {
			return columnSize{fixed: int(length)}, true
		}
		return stringColumn(length | (^realType&0x30)<<4), true
	}
	return columnSize{}, false
}

func stringColumn(maxBytes uint64) columnSize {
	if maxBytes > 255 {
		return columnSize{prefix: 2}
	}
	return columnSize{prefix: 1}
}

// decimalSize returns the storage size of a number of DECIMAL digits: four bytes per nine digits,
// plus one byte per two remaining digits.
func decimalSize(digits int) int { return digits/9*4 + (digits%9+1)/2 }

// countRows counts the rows in a row event. The cursor must be positioned after the table ID.
func (t *tableInfo) countRows(c *cursor, layout rowLayout) (rows int, ok bool) {
	c.readBytes(2) // flags
	if layout.extraData {
		c.readBytes(int(c.readUint(2)) - 2)
	}
	if c.readPackedInt() != len(t.columns) {
		return 0, false
	}
	present := make([][]byte, layout.images)
	for i := range present {
		present[i] = c.readBytes((len(t.columns) + 7) / 8)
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
	return rows, !c.truncated
}

// skipImage skips one row image, which has a NULL bit for each column that is present.
func (t *tableInfo) skipImage(c *cursor, present []byte) {
	count := 0
	for i, b := range present {
		count += bits.OnesCount8(b << max(8*(i+1)-len(t.columns), 0)) // ignore the padding bits
	}
	nulls, seen := c.readBytes((count+7)/8), 0
	for i, col := range t.columns {
		if c.truncated {
			return
		}
		if !isSet(present, i) {
			continue
		}
		if !isSet(nulls, seen) {
			c.readBytes(col.fixed + int(c.readUint(col.prefix)))
		}
		seen++
	}
}

func isSet(bitmap []byte, i int) bool { return bitmap[i/8]&(1<<(i%8)) != 0 }

// cursor reads an event's body. After a read beyond the end, truncated is true and all reads return
// zero values.
type cursor struct {
	rest      []byte
	truncated bool
}

func (c *cursor) readBytes(n int) (b []byte) {
	if n < 0 || n > len(c.rest) {
		c.rest, c.truncated = nil, true
		return nil
	}
	b, c.rest = c.rest[:n], c.rest[n:]
	return b
}

// readUint reads a little-endian integer of n bytes.
func (c *cursor) readUint(n int) (v uint64) {
	for i, b := range c.readBytes(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// readPackedInt reads a length-encoded integer of up to three bytes.
func (c *cursor) readPackedInt() int {
	v := int(c.readUint(1))
	if v == 252 || v == 253 {
		return int(c.readUint(v - 250))
	}
	return v
}
