package relaylog

import (
	"math/bits"

	"github.com/baton-db/baton/internal/db/binlog"
)

const tableMapEvent binlog.EventType = 19

// rowLayout is the structure of a row event.
type rowLayout struct {
	imagesPerRow int  // row images per row; an update has two
	hasExtraData bool // row event version 2, which MySQL writes, has an extra data field
}

// rowEventLayouts maps the event types for write, update and delete rows (versions 1 and 2) to
// their layout.
var rowEventLayouts = map[binlog.EventType]rowLayout{
	23: {1, false}, 24: {2, false}, 25: {1, false},
	30: {1, true}, 31: {2, true}, 32: {1, true},
}

// hasUndecodableRows reports whether an event contains rows that this package cannot decode:
// MySQL's partial JSON updates and compressed transactions, and MariaDB's compressed row events.
func hasUndecodableRows(k binlog.EventType) bool {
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
	layout                rowLayout
	rows, bytes, useCount int
}

// columnSize describes the length of a column value: either a fixed number of bytes, or a length
// prefix of the given width.
type columnSize struct{ fixedBytes, prefixBytes int }

// readTableMap parses a table map event. The cursor must be positioned after the table ID.
func readTableMap(c *eventCursor) *tableInfo {
	c.readBytes(2) // skip the event's flags
	schema := string(c.readBytes(int(c.readUint(1))))
	c.readBytes(1)
	t := &tableInfo{name: schema + "." + string(c.readBytes(int(c.readUint(1))))}
	c.readBytes(1)
	types := c.readBytes(c.readPackedInt())
	meta := eventCursor{unread: c.readBytes(c.readPackedInt())}
	for _, kind := range types {
		col, known := readColumnSize(kind, &meta)
		if !known || meta.truncated {
			t.columns = nil
			break
		}
		t.columns = append(t.columns, col)
	}
	return t
}

// fixedColumnSizes contains the value sizes of the column types without metadata: the integers,
// NULL, YEAR, DATE and the old temporal types.
var fixedColumnSizes = map[byte]int{1: 1, 2: 2, 3: 4, 6: 0, 7: 4, 8: 8, 9: 3, 10: 3, 11: 3, 12: 8, 13: 1, 14: 3}

// temporalColumnSizes contains the value sizes of TIMESTAMP, DATETIME and TIME without fractional
// seconds.
var temporalColumnSizes = map[byte]int{17: 4, 18: 5, 19: 3}

// readColumnSize reads the metadata of one column from a table map event, and returns the size of
// the column's values.
func readColumnSize(kind byte, meta *eventCursor) (col columnSize, known bool) {
	if size, ok := fixedColumnSizes[kind]; ok {
		return columnSize{fixedBytes: size}, true
	}
	if size, ok := temporalColumnSizes[kind]; ok {
		return columnSize{fixedBytes: size + (int(meta.readUint(1))+1)/2}, true
	}
	switch kind {
	case 4, 5: // column types FLOAT and DOUBLE
		return columnSize{fixedBytes: int(meta.readUint(1))}, true
	case 15, 141, 253: // column types VARCHAR, compressed VARCHAR and VAR_STRING
		return stringColumnSize(meta.readUint(2)), true
	case 16: // column type BIT
		extraBits, bytes := meta.readUint(1), meta.readUint(1)
		return columnSize{fixedBytes: int(bytes + min(extraBits, 1))}, true
	case 140, 242, 245, 252, 255: // column types compressed BLOB, VECTOR, JSON, BLOB and GEOMETRY
		width := int(meta.readUint(1))
		return columnSize{prefixBytes: width}, width >= 1 && width <= 4
	case 246: // column type DECIMAL
		precision, scale := int(meta.readUint(1)), int(meta.readUint(1))
		return columnSize{fixedBytes: decimalSize(precision-scale) + decimalSize(scale)}, precision >= scale
	case 254: // column types CHAR, ENUM and SET; the type byte also holds two inverted length bits
		realType, length := meta.readUint(1), meta.readUint(1)
		if realType == 247 || realType == 248 {
			return columnSize{fixedBytes: int(length)}, true
		}
		return stringColumnSize(length | (^realType&0x30)<<4), true
	}
	return columnSize{}, false
}

func stringColumnSize(maxBytes uint64) columnSize {
	if maxBytes > 255 {
		return columnSize{prefixBytes: 2}
	}
	return columnSize{prefixBytes: 1}
}

// decimalSize returns the storage size of a number of DECIMAL digits: four bytes per nine digits,
// plus one byte per two remaining digits.
func decimalSize(digits int) int { return digits/9*4 + (digits%9+1)/2 }

// countRows counts the rows in a row event. The cursor must be positioned after the table ID.
func (t *tableInfo) countRows(c *eventCursor, layout rowLayout) (rows int, ok bool) {
	c.readBytes(2) // skip the event's flags
	if layout.hasExtraData {
		c.readBytes(int(c.readUint(2)) - 2)
	}
	if c.readPackedInt() != len(t.columns) {
		return 0, false
	}
	present := make([][]byte, layout.imagesPerRow)
	for i := range present {
		present[i] = c.readBytes((len(t.columns) + 7) / 8)
	}
	for len(c.unread) > 0 {
		before := len(c.unread)
		for _, columns := range present {
			t.skipRowImage(c, columns)
		}
		if len(c.unread) == before {
			return 0, false
		}
		rows++
	}
	return rows, !c.truncated
}

// skipRowImage skips one row image, which has a NULL bit for each column that is present.
func (t *tableInfo) skipRowImage(c *eventCursor, present []byte) {
	count := 0
	for i, b := range present {
		count += bits.OnesCount8(b << max(8*(i+1)-len(t.columns), 0)) // ignore the padding bits
	}
	nulls, seen := c.readBytes((count+7)/8), 0
	for i, col := range t.columns {
		if c.truncated {
			return
		}
		if !isBitSet(present, i) {
			continue
		}
		if !isBitSet(nulls, seen) {
			c.readBytes(col.fixedBytes + int(c.readUint(col.prefixBytes)))
		}
		seen++
	}
}

func isBitSet(bitmap []byte, i int) bool { return bitmap[i/8]&(1<<(i%8)) != 0 }

// eventCursor reads an event's body. After a read beyond the end, truncated is true and all reads
// return zero values.
type eventCursor struct {
	unread    []byte
	truncated bool
}

func (c *eventCursor) readBytes(n int) (b []byte) {
	if n < 0 || n > len(c.unread) {
		c.unread, c.truncated = nil, true
		return nil
	}
	b, c.unread = c.unread[:n], c.unread[n:]
	return b
}

// readUint reads a little-endian integer of n bytes.
func (c *eventCursor) readUint(n int) (v uint64) {
	for i, b := range c.readBytes(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// readPackedInt reads a length-encoded integer of up to three bytes.
func (c *eventCursor) readPackedInt() int {
	v := int(c.readUint(1))
	if v == 252 || v == 253 {
		return int(c.readUint(v - 250))
	}
	return v
}
