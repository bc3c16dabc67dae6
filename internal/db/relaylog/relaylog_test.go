package relaylog

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog"
)

// The logs of real servers are read in the drivers' conformance suite.

func event(kind binlog.Kind, body ...byte) []byte {
	head := make([]byte, binlog.HeaderLength)
	head[binlog.KindOffset], head[binlog.ServerIDOffset] = byte(kind), 1
	binary.LittleEndian.PutUint32(head[binlog.LengthOffset:], uint32(len(head)+len(body)))
	return append(head, body...)
}

func begin(number byte) []byte {
	return event(binlog.GTIDMaria, append([]byte{number}, make([]byte, 12)...)...)
}

// A table a.t with one TINYINT, and an event that inserts two rows.
var (
	mapEvent  = event(tableMap, 9, 0, 0, 0, 0, 0, 0, 0, 1, 'a', 0, 1, 't', 0, 1, 1, 0)
	rowsEvent = event(23, 9, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0, 5, 0, 6)
	commit    = event(binlog.Xid)
)

// scannerOf writes relay log files. The transaction 0-1-1 is applied, and 0-1-2 received.
func scannerOf(t *testing.T, files ...[]byte) *Scanner {
	t.Helper()
	base := filepath.Join(t.TempDir(), "relay.00000")
	for i, events := range files {
		if err := os.WriteFile(base+string(rune('1'+i)), append([]byte(binlog.Magic), events...), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return NewScanner(base+"1", 4, gtid.MustParse("0-1-1"), gtid.MustParse("0-1-2"))
}

func TestScan_SkipsAppliedAndSpansFiles(t *testing.T) {
	head, tail := slices.Concat(begin(2), mapEvent, rowsEvent), slices.Concat(rowsEvent, commit)
	s := scannerOf(t, slices.Concat(begin(1), mapEvent, rowsEvent, commit, head), slices.Concat(tail, begin(3)))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Scan(ended); !errors.Is(err, context.Canceled) {
		t.Fatalf("an interrupted scan returns %v", err)
	}
	got, err := s.Scan(t.Context())
	if diff := cmp.Diff(Transaction{Bytes: uint64(len(head) + len(tail)), Rows: 4, Tables: []string{"a.t"}}, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestScan_GivesNoRowsForWhatItCannotRead(t *testing.T) {
	for name, events := range map[string][]byte{
		"encrypted":          slices.Concat(event(binlog.StartEncryption), begin(2), mapEvent, rowsEvent, commit),
		"compressed":         slices.Concat(begin(2), mapEvent, rowsEvent, event(166, 1, 2, 3), commit),
		"partly received":    slices.Concat(begin(3), mapEvent, rowsEvent),
		"without its table":  slices.Concat(begin(2), rowsEvent, commit),
		"nothing is pending": slices.Concat(begin(1), mapEvent, rowsEvent, commit),
	} {
		if got, _ := scannerOf(t, events).Scan(t.Context()); got.Rows != 0 {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// Damaged events must neither panic nor loop.
func FuzzEvents(f *testing.F) {
	f.Add(mapEvent[binlog.HeaderLength:], rowsEvent[binlog.HeaderLength:])
	f.Fuzz(func(t *testing.T, columns, rows []byte) {
		s := &Scanner{inside: true, tables: map[uint64]*table{}}
		for _, e := range [][]byte{event(tableMap, columns...), event(23, rows...), event(31, rows...), event(binlog.Query, rows...)} {
			if err := s.add(binlog.ReadHeader(e), e[binlog.HeaderLength:]); err != nil {
				t.Fatal(err)
			}
		}
		if !(s.rows >= 0 && s.rows <= float64(2*len(rows))) {
			t.Errorf("%g rows in two events of %d bytes", s.rows, len(rows))
		}
	})
}
