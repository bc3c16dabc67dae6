package binlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

// inverseRowEvents maps each row event type to the type that undoes it.
var inverseRowEvents = map[EventType]EventType{23: 25, 24: 24, 25: 23, 30: 32, 31: 31, 32: 30}

// Flags of a row event.
const (
	flagStatementEnd       = 1
	flagNoForeignKeyChecks = 2
	flagNoUniqueChecks     = 4
)

// HasChecksums reports whether the events after a format description event end with a checksum.
func HasChecksums(formatDescription []byte) bool {
	return formatDescription[len(formatDescription)-crc32.Size-1] != 0
}

// InvertRowEvent returns the event that undoes a row event. Values are copied byte for byte. The
// result is a complete statement without foreign key checks, so it causes no cascading changes.
func (t *TableMap) InvertRowEvent(event []byte, hasChecksum bool) ([]byte, error) {
	kind := ParseHeader(event).Kind
	layout, isKnown := rowEventLayouts[kind]
	if !isKnown {
		return nil, fmt.Errorf("event type %d cannot be inverted", kind)
	}
	trailer := 0
	if hasChecksum {
		trailer = crc32.Size
	}
	c := &eventCursor{unread: event[:len(event)-trailer]}
	out := slices.Clone(c.readBytes(HeaderLength + tableIDLength))
	c.readBytes(2)
	out = binary.LittleEndian.AppendUint16(out, flagStatementEnd|flagNoForeignKeyChecks)
	if layout.hasExtraData { // omit the partition IDs, which are wrong for the inverse
		c.readBytes(int(c.readUint(2)) - 2)
		out = binary.LittleEndian.AppendUint16(out, 2)
	}
	parts, err := t.splitFullImages(c, layout)
	if err != nil {
		return nil, err
	}
	// This reverses the order of the rows, and also swaps the two images of each updated row.
	slices.Reverse(parts[1:])
	out = append(out, slices.Concat(parts...)...)

	out[KindOffset] = byte(inverseRowEvents[kind])
	return finishEvent(out, hasChecksum), nil
}

// finishEvent sets the length of an edited event, and appends its checksum.
func finishEvent(event []byte, hasChecksum bool) []byte {
	if !hasChecksum {
		binary.LittleEndian.PutUint32(event[LengthOffset:], uint32(len(event)))
		return event
	}
	binary.LittleEndian.PutUint32(event[LengthOffset:], uint32(len(event)+crc32.Size))
	return binary.LittleEndian.AppendUint32(event, crc32.ChecksumIEEE(event))
}

// splitFullImages splits the rest of a row event into its column list and its row images. It fails
// unless every image has all columns.
func (t *TableMap) splitFullImages(c *eventCursor, layout rowLayout) (parts [][]byte, err error) {
	start := c.unread
	endPart := func() { parts, start = append(parts, start[:len(start)-len(c.unread)]), c.unread }
	if len(t.columns) == 0 || c.readPackedInt() != len(t.columns) {
		return nil, errors.New("a column has an unknown type")
	}
	var present []byte
	for range layout.imagesPerRow {
		present = c.readBytes((len(t.columns) + 7) / 8)
		for i := range t.columns {
			if !c.truncated && !isBitSet(present, i) {
				return nil, errors.New("its row images are not full (binlog_row_image)")
			}
		}
	}
	endPart()
	for image := make([][]byte, len(t.columns)); len(c.unread) > 0; endPart() {
		t.readRowImage(c, present, image)
	}
	if c.truncated || (len(parts)-1)%layout.imagesPerRow != 0 {
		return nil, errIncompleteRowEvent
	}
	return parts, nil
}
