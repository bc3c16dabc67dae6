package binlog

import (
	"math/bits"
	"slices"
)

// rowLayout is the structure of a row event.
type rowLayout struct {
	imagesPerRow int  // row images per row; an update has two
	hasExtraData bool // row event version 2, which MySQL writes, has an extra data field
}

// rowEventLayouts maps the event types for write, update and delete rows (versions 1 and 2) to
// their layout.
var rowEventLayouts = map[EventType]rowLayout{
	23: {1, false}, 24: {2, false}, 25: {1, false},
	30: {1, true}, 31: {2, true}, 32: {1, true},
}

// HasUndecodableRows reports whether an event contains rows that this package cannot decode:
// MySQL's partial JSON updates and compressed transactions, and MariaDB's compressed row events.
func (k EventType) HasUndecodableRows() bool {
	return k == partialUpdateRows || k == TransactionPayload || k >= 166 && k <= 171
}

// HasDecodableRows reports whether TableMap.ScanRows can read an event of this type.
func (k EventType) HasDecodableRows() bool { return rowEventLayouts[k].imagesPerRow > 0 }

// InsertsRows reports whether a decodable row event only inserts rows.
func (k EventType) InsertsRows() bool { return k == 23 || k == 30 }

// TableMap contains the table name and the columns from a table map event.
type TableMap struct {
	Name          string // schema.table
	Schema, Table string
	TypeCodes     []byte
	metadata      [][]byte     // the type parameters of each column
	columns       []columnSize // nil if a column type is unknown
	event         []byte       // the whole event; only ParseTableMapEvent sets it
}

const tableIDLength = 6

// TableID returns the number that links a row event to its table map event.
func TableID(body []byte) uint64 { return (&eventCursor{unread: body}).readUint(tableIDLength) }

// columnSize describes the length of a column value: either a fixed number of bytes, or a length
// prefix of the given width.
type columnSize struct{ fixedBytes, prefixBytes int }

// ParseTableMap parses the body of a table map event.
func ParseTableMap(body []byte) *TableMap {
	c := &eventCursor{unread: body}
	c.readBytes(tableIDLength + 2) // skip the table ID and the event's flags
	schema := string(c.readBytes(int(c.readUint(1))))
	c.readBytes(1)
	table := string(c.readBytes(int(c.readUint(1))))
	t := &TableMap{Name: schema + "." + table, Schema: schema, Table: table}
	c.readBytes(1)
	t.TypeCodes = append(t.TypeCodes, c.readBytes(c.readPackedInt())...)
	meta := eventCursor{unread: slices.Clone(c.readBytes(c.readPackedInt()))}
	for _, kind := range t.TypeCodes {
		start := meta.unread
		col, known := readColumnSize(kind, &meta)
		if !known || meta.truncated {
			t.columns = nil
			break
		}
		t.columns = append(t.columns, col)
		t.metadata = append(t.metadata, start[:len(start)-len(meta.unread)])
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

// ScanRows counts the rows in the body of a row event. If visit is not nil, it receives each row
// image, with nil for a value that is NULL or not logged. The image after an update keeps the old
// values of the columns that it does not log.
func (t *TableMap) ScanRows(kind EventType, body []byte, visit func(image [][]byte)) (rows int, ok bool) {
	c := &eventCursor{unread: body}
	present, ok := t.readColumnBitmaps(c, rowEventLayouts[kind])
	if !ok {
		return 0, false
	}
	image := make([][]byte, len(t.columns))
	for len(c.unread) > 0 {
		clear(image)
		before := len(c.unread)
		for _, columns := range present {
			if t.readRowImage(c, columns, image); visit != nil {
				visit(image)
			}
		}
		if len(c.unread) == before {
			return 0, false
		}
		rows++
	}
	return rows, !c.truncated
}

// readColumnBitmaps reads a row event's body up to its first row, and returns the columns that are
// present in each image of a row.
func (t *TableMap) readColumnBitmaps(c *eventCursor, layout rowLayout) (present [][]byte, ok bool) {
	c.readBytes(tableIDLength + 2) // skip the table ID and the event's flags
	if layout.hasExtraData {
		c.readBytes(int(c.readUint(2)) - 2)
	}
	if c.readPackedInt() != len(t.columns) {
		return nil, false
	}
	for range layout.imagesPerRow {
		present = append(present, c.readBytes((len(t.columns)+7)/8))
	}
	return present, true
}

// readRowImage reads one row image, which has a NULL bit for each column that is present.
func (t *TableMap) readRowImage(c *eventCursor, present []byte, image [][]byte) {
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
		if image[i] = nil; !isBitSet(nulls, seen) {
			image[i] = c.readBytes(col.fixedBytes + int(c.readUint(col.prefixBytes)))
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
