package backfill

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog"
)

// buildEvent builds an event of the given type with server ID 3.
func buildEvent(kind binlog.EventType, body ...byte) []byte {
	b := make([]byte, binlog.HeaderLength, binlog.HeaderLength+len(body))
	b[binlog.KindOffset] = byte(kind)
	binary.LittleEndian.PutUint32(b[binlog.ServerIDOffset:], 3)
	binary.LittleEndian.PutUint32(b[binlog.LengthOffset:], uint32(binlog.HeaderLength+len(body)))
	return append(b, body...)
}

func uint64Bytes(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

// queryEvent builds a query event without a default database.
func queryEvent(text string) []byte {
	body := make([]byte, 13, 13+1+len(text))
	return buildEvent(binlog.Query, append(append(body, 0), text...)...)
}

// buildLog builds a binary log from a previous-GTIDs event and the given events.
func buildLog(before []byte, events ...[]byte) []byte {
	description := make([]byte, 2+50+4+1+10+1+checksumLength) // without checksums
	copy(description[2:], "10.11.6-MariaDB-log")
	b := append([]byte(binlog.Magic), buildEvent(binlog.FormatDescription, description...)...)
	b = append(b, before...)
	for _, e := range events {
		b = append(b, e...)
	}
	return b
}

// FuzzFind checks that Find terminates on any input, and that its result lies within the file and
// contains no transaction that the other server has.
func FuzzFind(f *testing.F) {
	list := buildEvent(binlog.GTIDList, append([]byte{1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0}, uint64Bytes(5)...)...) // 0-3-5
	transaction := func(n uint64) []byte {
		return bytes.Join([][]byte{buildEvent(binlog.MariaDBGTID, append(uint64Bytes(n), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)...),
			queryEvent("INSERT INTO t VALUES (1)"), buildEvent(binlog.Xid, uint64Bytes(n)...)}, nil)
	}
	maria := buildLog(list, transaction(6), transaction(7), transaction(8))
	previous := buildEvent(binlog.PreviousGTIDs, append(append(append(uint64Bytes(1), make([]byte, 16)...), uint64Bytes(1)...),
		append(uint64Bytes(1), uint64Bytes(6)...)...)...) // …:1-5
	mysqlTransaction := func(n uint64) []byte {
		id := buildEvent(binlog.GTID, append(append([]byte{0}, make([]byte, 16)...), uint64Bytes(n)...)...)
		return bytes.Join([][]byte{id, queryEvent("BEGIN"), buildEvent(binlog.Xid, uint64Bytes(n)...)}, nil)
	}
	mysql := buildLog(previous, mysqlTransaction(6), mysqlTransaction(7))
	f.Add(maria, true)
	f.Add(mysql, false)
	for i := 0; i < len(maria); i += 13 {
		f.Add(maria[:i], true)
		broken := bytes.Clone(maria)
		broken[i] ^= 0x81
		f.Add(broken, true)
	}

	for i := 0; i < len(mysql); i += 17 {
		f.Add(mysql[:i], false)
		broken := bytes.Clone(mysql)
		broken[i] ^= 0x81
		f.Add(broken, false)
	}

	path := filepath.Join(f.TempDir(), "bin.000001")
	f.Fuzz(func(t *testing.T, log []byte, mariadb bool) {
		if err := os.WriteFile(path, log, 0o600); err != nil {
			t.Fatal(err)
		}
		l, have := OfflineBinlog{Flavor: flavor.MySQL, Files: []string{path}}, gtid.MustParse("00000000-0000-0000-0000-000000000000:1-6")
		if mariadb {
			l.Flavor, have = flavor.MariaDB, gtid.MustParse("0-3-6")
		}
		tail, err := l.FindMissingTransactions(t.Context(), have, nil)
		if err != nil {
			return
		}
		at := int64(0)
		for _, p := range tail.fileRanges {
			if p.start < at || p.end <= p.start || p.end > int64(len(log)) {
				t.Fatalf("invalid range in a log of %d bytes: %d to %d, previous range ended at %d", len(log), p.start, p.end, at)
			}
			at = p.end
		}

		if (tail.Transactions > 0) != (len(tail.fileRanges) > 0) || have.Subtract(tail.Set).IsZero() && !have.IsZero() {
			t.Fatalf("Find returned the inconsistent tail %+v for a server that has %s", tail, have)
		}
		var sent bytes.Buffer
		if err := l.SendMissingTransactions(t.Context(), have, &sent); err != nil {
			t.Fatalf("Find succeeded but Send failed: %v", err)
		}
		in, err := NewTransactionReceiver(&sent)
		if err != nil || in.Tail.Transactions != tail.Transactions || !in.Tail.Set.Equal(tail.Set) {
			t.Fatalf("sent %+v, but received %+v, %v", tail, in, err)
		}
	})
}

// FuzzReceive checks that NewTransactionReceiver returns either a complete result or an error for
// any input from another agent.
func FuzzReceive(f *testing.F) {
	for _, input := range []string{
		"{\"looked\":5}\n{\"found\":{\"transactions\":1,\"set\":\"0-3-6..6\",\"bytes\":9}}\nevents",
		"{\"why\":\"no\",\"kind\":\"diverged\"}\n", "{\"found\":{\"set\":\"0-3-\"}}\n", "{}\n\n", "", "{\"found\":null}",
	} {
		f.Add([]byte(input))
	}

	f.Fuzz(func(t *testing.T, input []byte) {
		in, err := NewTransactionReceiver(bytes.NewReader(input))
		if (in == nil) != (err != nil) {
			t.Fatalf("Receive(%q) returned %+v, %v; want either a result or an error", input, in, err)
		}
		if err != nil && errors.Is(err, io.EOF) && bytes.Contains(input, []byte(`"found":{}`)) &&
			bytes.HasPrefix(input, []byte(`{"found":{}}`+"\n")) {
			t.Fatalf("%q: %v", input, err)
		}
	})
}
