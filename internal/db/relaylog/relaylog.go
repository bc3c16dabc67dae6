// Package relaylog describes the transaction that a replica's applier is in by reading it from the
// relay log: its size, its tables and about how many rows it changes. The servers report none of this.
//
// The result is used for estimates only. A log that cannot be read (it is encrypted, compressed or
// damaged) gives no estimate and has no other effect.
package relaylog

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog"
)

const (
	maxBody   = 256 << 10 // bytes that are read of one event; a longer row event holds one row
	maxTables = 3         // that are named
	// decodeEvery is how many row events of a table share one count of rows per byte.
	decodeEvery = 16
)

// Transaction describes one transaction in a relay log.
type Transaction struct {
	Bytes  uint64
	Rows   uint64   // estimated from a sample of its row events; 0 if unknown
	Tables []string // the first few that it changes
	// IsStatement is true if it is logged as text, as DDL is. SourceSeconds is its run time on the source.
	IsStatement   bool
	SourceSeconds uint32
	RebuildsTable bool // it is an ALTER TABLE, OPTIMIZE TABLE or CREATE INDEX
}

// Scanner finds and measures the first transaction that is not applied. It keeps its position, so
// that a large transaction can be read in several short calls.
type Scanner struct {
	path               string
	offset             int64
	executed, received gtid.Set

	checksum int // bytes at the end of each event
	inside   bool
	found    Transaction
	rows     float64
	hasRows  bool
	opaque   bool // some rows could not be counted
	tables   map[uint64]*table
}

// NewScanner returns a scanner that starts at the applier's position in a relay log file. That
// position may be older than executed.
func NewScanner(path string, offset uint64, executed, received gtid.Set) *Scanner {
	return &Scanner{path: path, offset: int64(offset), executed: executed, received: received, tables: map[uint64]*table{}}
}

// errEnd ends a scan at the end of the transaction.
var errEnd = errors.New("end of the transaction")

// Scan continues until the transaction ends. If ctx ends first, it returns ctx's error and can be
// called again.
func (s *Scanner) Scan(ctx context.Context) (Transaction, error) {
	for {
		err := s.scanFile(ctx)
		if errors.Is(err, io.EOF) {
			err = s.nextFile()
		}
		switch {
		case errors.Is(err, errEnd):
			if !s.opaque {
				s.found.Rows = uint64(s.rows + 0.5)
			}
			if s.hasRows {
				s.found.IsStatement, s.found.SourceSeconds = false, 0
			}
			return s.found, nil
		case err != nil:
			return Transaction{}, fmt.Errorf("read %s at %d: %w", s.path, s.offset, err)
		}
	}
}

// nextFile moves to the following file: a transaction may span several.
func (s *Scanner) nextFile() error {
	suffix := strings.TrimPrefix(filepath.Ext(s.path), ".")
	number, err := strconv.Atoi(suffix)
	if err != nil {
		return err
	}
	next := fmt.Sprintf("%s%06d", strings.TrimSuffix(s.path, suffix), number+1)
	if _, err := os.Stat(next); errors.Is(err, fs.ErrNotExist) && s.inside {
		return errEnd
	} else if err != nil {
		return err
	}
	s.path, s.offset = next, int64(len(binlog.Magic))
	return nil
}

// scanFile reads events until the file ends, which it reports as io.EOF.
func (s *Scanner) scanFile(ctx context.Context) error {
	file, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := s.readFormat(file); err != nil {
		return err
	}

	r := bufio.NewReaderSize(io.NewSectionReader(file, s.offset, max(info.Size()-s.offset, 0)), binlog.HeaderLength+maxBody)
	for ctx.Err() == nil {
		head, err := r.Peek(binlog.HeaderLength)
		if err != nil {
			return err
		}
		h := binlog.ReadHeader(head)
		if !h.IsPlausible(info.Size() - s.offset) {
			return errors.New("no event begins here")
		}
		event, err := r.Peek(int(min(h.Length, binlog.HeaderLength+maxBody)))
		if err != nil {
			return err
		}
		if err := s.add(h, event[binlog.HeaderLength:]); err != nil {
			return err
		}
		s.offset += h.Length
		if _, err := r.Discard(int(h.Length)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// readFormat refuses an encrypted file, and finds out from the source's format description, which
// is among the first events, whether events end with a checksum.
func (s *Scanner) readFormat(file io.ReaderAt) error {
	start := make([]byte, 4096)
	n, _ := file.ReadAt(start, 0) // a short file is judged by what it has
	events, isLog := strings.CutPrefix(string(start[:n]), binlog.Magic)
	if !isLog {
		return errors.New("it is encrypted, or no relay log")
	}
	for rest := []byte(events); len(rest) >= binlog.HeaderLength; {
		h := binlog.ReadHeader(rest)
		if !h.IsPlausible(int64(len(rest))) {
			break
		}
		switch h.Kind {
		case binlog.StartEncryption:
			return errors.New("it is encrypted")
		case binlog.FormatDescription: // ends with the checksum algorithm and four bytes
			s.checksum = 4 * int(min(rest[h.Length-5], 1))
		}
		rest = rest[h.Length:]
	}
	return nil
}

// add accounts for one event. body is cut off at maxBody.
func (s *Scanner) add(h binlog.Header, body []byte) error {
	if h.Kind.BeginsTransaction() {
		if s.inside {
			return errEnd
		}
		id, err := transactionID(h, body)
		if err != nil {
			return err
		}
		if s.inside = !s.executed.Contains(id); s.inside && !s.received.Contains(id) {
			return errors.New("the transaction has not been received completely")
		}
	}
	if !s.inside {
		return nil
	}

	s.found.Bytes += uint64(h.Length)
	whole := int64(len(body)) == h.Length-binlog.HeaderLength
	if whole {
		body = body[:max(len(body)-s.checksum, 0)]
	}
	switch layout, isRows := rowEvents[h.Kind]; {
	case h.Kind == binlog.Xid, h.Kind == binlog.XAPrepare:
		return errEnd
	case h.Kind == binlog.Query:
		s.addStatement(body)
	case h.Kind == tableMap:
		s.addTable(body)
	case isRows && !whole:
		s.hasRows = true
		s.rows++
	case isRows:
		s.addRows(layout, body)
	case isOpaque(h.Kind):
		s.hasRows, s.opaque = true, true
	}
	return nil
}

func transactionID(h binlog.Header, body []byte) (gtid.Set, error) {
	if id, _, ok := binlog.ParseMariaDBGTID(h, body); ok && h.Kind == binlog.GTIDMaria {
		return gtid.Parse(id)
	}
	if source, number, ok := binlog.ParseMySQLGTID(body); ok && h.Kind == binlog.GTID {
		return gtid.Parse(fmt.Sprintf("%s:%d", source, number))
	}
	return gtid.Set{}, fmt.Errorf("a transaction begins with an event of type %d", h.Kind)
}

const identifier = "(`[^`]+`|[\\w$]+)"

// ddlTable matches the table, with or without a schema, of the statements that rebuild or index one.
var ddlTable = regexp.MustCompile(`(?is)^\s*(?:/\*.*?\*/\s*)*(?:(?:ALTER|OPTIMIZE)\s+(?:\w+\s+)??TABLE(?:\s+IF\s+EXISTS)?|` +
	`CREATE\s+(?:\w+\s+)?INDEX\s+\S+\s+ON)\s+` + identifier + `(?:\.` + identifier + `)?`)

func (s *Scanner) addStatement(body []byte) {
	schema, text := binlog.QueryText(body)
	if text == "" {
		return
	}
	s.found.IsStatement = true
	s.found.SourceSeconds = max(s.found.SourceSeconds, binary.LittleEndian.Uint32(body[4:]))
	if m := ddlTable.FindStringSubmatch(text[:min(len(text), 1024)]); m != nil {
		s.found.RebuildsTable = true
		name := m[1]
		if m[2] != "" {
			schema, name = m[1], m[2]
		}
		s.name(strings.Trim(schema, "`") + "." + strings.Trim(name, "`"))
	}
}

func (s *Scanner) addTable(body []byte) {
	c := cursor{rest: body}
	if id := c.uint(6); s.tables[id] == nil {
		s.tables[id] = readTable(&c)
	}
}

func (s *Scanner) addRows(layout rowLayout, body []byte) {
	s.hasRows = true
	c := cursor{rest: body}
	t := s.tables[c.uint(6)]
	if t == nil {
		s.opaque = true
		return
	}
	s.name(t.name)
	// A statement's last event is short, so a sample counts only for events of about its size.
	sample := &t.sample
	if sample.uses%decodeEvery == 0 || sample.layout != layout || len(body) > sample.bytes*5/4 || len(body) < sample.bytes*3/4 {
		rows, ok := t.countRows(&c, layout)
		s.opaque = s.opaque || !ok
		*sample = rowSample{layout: layout, rows: rows, bytes: len(body)}
	}
	sample.uses++
	s.rows += float64(sample.rows) * float64(len(body)) / float64(max(sample.bytes, 1))
}

func (s *Scanner) name(table string) {
	if len(s.found.Tables) < maxTables && !slices.Contains(s.found.Tables, table) {
		s.found.Tables = append(s.found.Tables, table)
	}
}
