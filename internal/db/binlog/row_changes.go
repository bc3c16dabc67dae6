package binlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// partialUpdateRows is MySQL's update event in which a JSON value can be a list of edits.
const partialUpdateRows EventType = 39

// DeletesRows reports whether a decodable row event deletes rows.
func (k EventType) DeletesRows() bool { return k == 25 || k == 32 }

// Cell is the encoded value of one column in a row image.
type Cell struct {
	Column    int // counted from 1
	typeCode  byte
	meta      []byte
	data      []byte // nil for NULL
	isPartial bool   // data is a list of JSON edits
}

// RowChange is one row of a row event. An insert has no Before image, and a delete no After image.
type RowChange struct {
	Before, After []Cell

	tableMap, eventStart, images []byte // eventStart is the row event up to its first row
	hasChecksum                  bool
}

// Events returns the table map event and a row event, which together are a statement that changes only
// this row. Unique keys are checked even if the original session had disabled that.
func (r RowChange) Events() []byte {
	event := slices.Concat(r.eventStart, r.images)
	flags := &event[HeaderLength+tableIDLength]
	*flags = *flags&^flagNoUniqueChecks | flagStatementEnd
	return slices.Concat(r.tableMap, finishEvent(event, r.hasChecksum))
}

// ParseTableMapEvent parses a whole table map event, and keeps it for RowChange.Events.
func ParseTableMapEvent(event []byte) *TableMap {
	t := ParseTableMap(event[HeaderLength:])
	t.event = event
	return t
}

var errIncompleteRowEvent = errors.New("a row event is incomplete")

// ForEachRow calls visit with each row of a whole row event, and stops at visit's first error.
func (t *TableMap) ForEachRow(event []byte, hasChecksum bool, visit func(RowChange) error) error {
	kind := ParseHeader(event).Kind
	layout, isKnown := rowEventLayouts[kind]
	if kind == partialUpdateRows {
		layout = rowLayout{imagesPerRow: 2, hasExtraData: true}
	} else if !isKnown {
		return fmt.Errorf("event type %d is unknown", kind)
	}
	if hasChecksum {
		event = event[:len(event)-crc32.Size]
	}
	c := &eventCursor{unread: event[min(HeaderLength, len(event)):]}
	present, ok := t.readColumnBitmaps(c, layout)
	if !ok {
		return errors.New("a column has an unknown type")
	}
	eventStart := event[:len(event)-len(c.unread)]
	for len(c.unread) > 0 {
		start := c.unread
		row := RowChange{tableMap: t.event, eventStart: eventStart, hasChecksum: hasChecksum}
		if !kind.InsertsRows() {
			row.Before = t.readCells(c, present[0], nil)
		}
		var partial []byte
		if kind == partialUpdateRows && c.readPackedInt()&1 != 0 {
			partial = c.readBytes((bytes.Count(t.TypeCodes, []byte{typeJSON}) + 7) / 8)
		}
		if !kind.DeletesRows() {
			row.After = t.readCells(c, present[len(present)-1], partial)
		}
		if c.truncated || len(c.unread) == len(start) {
			break
		}
		row.images = start[:len(start)-len(c.unread)]
		if err := visit(row); err != nil || len(c.unread) == 0 {
			return err
		}
	}
	return errIncompleteRowEvent
}

// readCells reads one row image. partial is nil, or has one bit for each JSON column of the table.
func (t *TableMap) readCells(c *eventCursor, present, partial []byte) (cells []Cell) {
	image := make([][]byte, len(t.columns))
	t.readRowImage(c, present, image)
	jsonColumns := 0
	for i, data := range image {
		cell := Cell{Column: i + 1, typeCode: t.TypeCodes[i], meta: t.metadata[i], data: data}
		if partial != nil && cell.typeCode == typeJSON {
			cell.isPartial = isBitSet(partial, jsonColumns)
			jsonColumns++
		}
		if isBitSet(present, i) {
			cells = append(cells, cell)
		}
	}
	return cells
}
