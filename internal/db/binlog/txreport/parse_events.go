package txreport

import (
	"bytes"
	"encoding/base64"
	"fmt"

	"github.com/baton-db/baton/internal/db/binlog"
)

// maxEventBytes limits the size of a row event that is decoded, because it is held in memory.
const maxEventBytes = 32 << 20

// ColumnValue is a value in a row image, with its column number, counted from 1.
type ColumnValue struct {
	Column int
	Value  DecodedValue
}

// eventState is the parser's state for BINLOG statements. They contain the original events in base64,
// after the decoder has verified and decompressed them.
type eventState struct {
	inBinlogStatement bool
	event             []byte // the current event; only its start if its rows are not decoded
	bytesRead         int64  // how much of the current event has been read
	formatDescription []byte
	tableMaps         map[uint64]*binlog.TableMap // the current transaction's tables by ID
}

// parseEventLine parses one line of a BINLOG statement. Each event starts on a new line.
func (p *parser) parseEventLine(line []byte) error {
	if bytes.HasPrefix(line, []byte("'")) && p.bytesRead == 0 {
		p.inBinlogStatement = false
		return nil
	}
	kept := len(p.event)
	event, err := base64.StdEncoding.AppendDecode(p.event, line)
	if err == nil && len(event) == 0 {
		return nil
	}
	p.event, p.bytesRead = event, p.bytesRead+int64(len(event)-kept)
	if err != nil || len(event) < binlog.HeaderLength || p.bytesRead > binlog.ParseHeader(event).Length {
		p.inBinlogStatement, p.event, p.bytesRead = false, nil, 0
		return p.skipUnreadableEvent("the decoder printed an incomplete event")
	}
	h := binlog.ParseHeader(event)
	if kept > 0 && (h.Length > maxEventBytes || h.Kind.HasDecodableRows() && !p.isTransactionWanted()) {
		p.event = event[:kept]
	}
	if p.bytesRead < h.Length {
		return nil
	}
	p.event, p.bytesRead = nil, 0
	switch body := event[binlog.HeaderLength:]; h.Kind {
	case binlog.FormatDescription:
		p.formatDescription = event
	case binlog.TableMapEvent:
		if p.tableMaps == nil {
			p.tableMaps = map[uint64]*binlog.TableMap{}
		}
		p.tableMaps[binlog.TableID(body)] = binlog.ParseTableMapEvent(event)
	case binlog.RowsQuery, binlog.AnnotateRows: // the original statement, as a comment
	default:
		return p.parseRowEvent(h, event)
	}
	return nil
}

// skipUnreadableEvent reports an event that may have changed rows of any table.
func (p *parser) skipUnreadableEvent(why string) error {
	p.skipRows("")
	return p.visitItem(warningItem{why})
}

func (p *parser) skipRows(database string) {
	if p.visitSkippedRow != nil && !p.isTransactionWanted() {
		p.visitSkippedRow(database)
	}
}

func (p *parser) parseRowEvent(h binlog.Header, event []byte) error {
	table := p.tableMaps[binlog.TableID(event[binlog.HeaderLength:])]
	if table == nil || p.formatDescription == nil {
		return p.skipUnreadableEvent(fmt.Sprintf("an event of type %d belongs to no known table", h.Kind))
	}
	if !p.isTransactionWanted() {
		p.skipRows(table.Schema)
		return nil
	}
	change := rowChange{op: Update, database: table.Schema, table: table.Table}
	if h.Kind.InsertsRows() {
		change.op = Insert
	} else if h.Kind.DeletesRows() {
		change.op = Delete
	}
	if h.Length > maxEventBytes {
		return p.visitUnreadableRow(change, fmt.Errorf("the event is larger than %d MiB", maxEventBytes>>20))
	}
	var visitErr error
	err := table.ForEachRow(event, binlog.HasChecksums(p.formatDescription), func(row binlog.RowChange) error {
		r := change
		r.source, r.formatDescription = row, p.formatDescription
		r.before, r.after = r.decodeImage(row.Before), r.decodeImage(row.After)
		visitErr = p.visitItem(r)
		return visitErr
	})
	if err != nil && visitErr == nil {
		return p.visitUnreadableRow(change, err)
	}
	return err
}

// visitUnreadableRow reports a row change whose values are unknown.
func (p *parser) visitUnreadableRow(r rowChange, cause error) error {
	if err := p.visitItem(warningItem{fmt.Sprintf("unreadable row of %s.%s: %v", r.database, r.table, cause)}); err != nil {
		return err
	}
	r.truncated = true
	return p.visitItem(r)
}

// decodeImage decodes a row image, and marks the row if a value is incomplete.
func (r *rowChange) decodeImage(cells []binlog.Cell) (image []ColumnValue) {
	for _, cell := range cells {
		v := DecodedValue(cell.Decode())
		r.truncated = r.truncated || v.IsIncomplete
		r.hasSpatialValue = r.hasSpatialValue || cell.IsSpatial()
		image = append(image, ColumnValue{cell.Column, v})
	}
	return image
}
