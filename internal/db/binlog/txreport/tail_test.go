package txreport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/db/binlog"
	"github.com/baton-db/baton/internal/db/dbtest"
)

// buildLog builds a binary log with one 100-byte event for each given type.
func buildLog(kinds ...binlog.EventType) []byte {
	b := []byte(binlog.Magic)
	for _, k := range kinds {
		e := make([]byte, 100)
		e[binlog.KindOffset] = byte(k)
		binary.LittleEndian.PutUint32(e[binlog.LengthOffset:], 100)
		b = append(b, e...)
	}
	return b
}

func TestCopyLogTail_KeepsHeaderAndNewestTransactions(t *testing.T) {
	const formatDescription, list, begins, rows, xid = 15, 163, 162, 23, 16
	log := buildLog(formatDescription, list, begins, rows, xid, begins, rows, xid, begins, rows, xid)
	for name, tt := range map[string]struct {
		log        []byte
		limit      int64
		want       []byte
		note       string
		unreadable bool
		wantNoFile bool
	}{
		"whole log fits": {log: log, limit: 5000, want: log},
		"one transaction exceeds the limit": {log: log, limit: 700,
			want: buildLog(formatDescription, list, begins, rows, xid, begins, rows, xid), note: "copied only from offset 504"},
		"only the last transaction fits": {log: log, limit: 300, want: buildLog(formatDescription, list, begins, rows, xid),
			note: "copied only from offset 804"},
		"last transaction does not fit": {log: log, limit: 299, wantNoFile: true, note: "were not copied"},
		"log ends in the middle of an event": {log: log[:len(log)-50], limit: 250,
			want: buildLog(formatDescription, list, begins, rows, xid)[:454], note: "804"},
		"file is not a binary log": {log: bytes.Repeat([]byte("x"), 1000), limit: 500, unreadable: true},
		"event is shorter than its header": {log: append(buildLog(formatDescription), make([]byte, 500)...),
			limit: 300, unreadable: true},
		"encrypted log": {log: buildLog(formatDescription, binlog.StartEncryption, begins, begins),
			limit: 300, unreadable: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "bin.000007")
			if err := os.WriteFile(path, tt.log, 0o600); err != nil {
				t.Fatal(err)
			}
			kept, notes, err := CopyLogTail(t.Context(), []string{path}, filepath.Join(dir, "kept"), tt.limit)
			if tt.unreadable {
				if !errors.Is(err, errUnparsableLog) {
					t.Errorf("got %v, want errUnparsableLog", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if all := strings.Join(notes, "; "); !strings.Contains(all, tt.note) || tt.note == "" && all != "" {
				t.Errorf("notes are %q, want %q", all, tt.note)
			}
			if tt.wantNoFile {
				if len(kept) > 0 {
					t.Errorf("copied %v, want no files", kept)
				}
				return
			}

			got, err := os.ReadFile(filepath.Join(dir, "kept", "bin.000007"))
			if err != nil || !bytes.Equal(got, tt.want) {
				t.Errorf("copied %d bytes, want %d; %v", len(got), len(tt.want), err)
			}
		})
	}
}

func TestCopyLogTail_PrefersNewestFiles(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"bin.000009", "bin.000010", "bin.000011", "bin.index",
		"other.000012", "bin.000011.bak"} {
		if err := os.WriteFile(filepath.Join(dir, name), buildLog(15, 162), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	logs, err := ListLogsWithSameBaseName(filepath.Join(dir, "bin.000002"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, l := range logs {
		names = append(names, filepath.Base(l))
	}
	if got := strings.Join(names, " "); got != "bin.000009 bin.000010 bin.000011" {
		t.Fatalf("ListLogsWithSameBaseName returned %s", got)
	}
	kept, notes, err := CopyLogTail(t.Context(), logs, filepath.Join(dir, "kept"), 500)
	if err != nil || len(kept) != 2 || filepath.Base(kept[0]) != "bin.000010" ||
		!strings.Contains(strings.Join(notes, ";"), "bin.000009 and older logs were not copied") {
		t.Errorf("CopyLogTail returned %v, %v, %v", kept, notes, err)
	}
	if _, err := ListLogsWithSameBaseName(filepath.Join(dir, "bin")); err == nil {
		t.Error("want an error for a log name without a numeric suffix")
	}
}

// testCopyLogTail checks that a dead server's transactions after a position are found without
// querying the server, even if only the end of the log was copied.
func testCopyLogTail(t *testing.T, p serverPair) {
	before := p.resetTables(t)
	p.diverged.mustRun(t, "CREATE TABLE app.tail (id INT PRIMARY KEY, v VARCHAR(2000)) ENGINE=InnoDB; FLUSH BINARY LOGS; INSERT INTO app.tail VALUES (1, REPEAT('x', 2000))")
	held := p.diverged.executedGTIDs(t)
	p.diverged.mustRun(t, "INSERT INTO app.tail VALUES (2, REPEAT('x', 2000)); INSERT INTO app.tail VALUES (3, 'last')")
	all := p.diverged.executedGTIDs(t)
	j := p.diverged.jobSince(t, before)
	log := j.Files[len(j.Files)-1]
	p.diverged.Kill(t)
	defer func() {
		p.diverged.StartProcess(t)
		p.diverged.makeWritable(t)
	}()

	var err error
	if j.Files, err = ListLogsWithSameBaseName(log); err != nil {
		t.Fatal(err)
	}
	beyond, known, err := j.LogFilesAfterGTIDs(t.Context(), held)
	if err != nil || !known || len(beyond) != 1 || beyond[0] != log {
		t.Errorf("LogFilesAfterGTIDs for the last transactions returned %v, %t, %v", beyond, known, err)
	}
	if older, known, err := j.LogFilesAfterGTIDs(t.Context(), before); err != nil || !known || len(older) != 2 {
		t.Errorf("LogFilesAfterGTIDs for all transactions returned %v, %t, %v", older, known, err)
	}
	info, err := os.Stat(log)
	if err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]uint64{info.Size(): 2, 2000: 1} {
		kept, notes, err := CopyLogTail(t.Context(), beyond, filepath.Join(t.TempDir(), "kept"), limit)
		if err != nil || len(kept) != 1 || (len(notes) > 0) != (limit == 2000) {
			t.Fatalf("%d bytes: %v, %v, %v", limit, kept, notes, err)
		}
		j.Files = kept
		logged, err := j.TransactionsAfterGTIDs(t.Context(), held)
		if err != nil || logged.Complete.Count() != want || !all.Contains(logged.Complete) || held.Contains(logged.Complete) {
			t.Errorf("limit of %d bytes: found %s after %s, %v", limit, logged.Complete, held, err)
		}
	}
	whole, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(t.TempDir(), "bin.000001")
	if err := os.WriteFile(cut, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	dbtest.TruncateLastCommit(t, cut, 20)
	j.Files = []string{cut}
	if logged, err := j.TransactionsAfterGTIDs(t.Context(), held); err != nil || logged.Count != 1 {
		t.Errorf("log truncated in its last transaction: got %d transactions, %v, %v; want 1", logged.Count, logged.DecoderErrors, err)
	}
}

// FuzzFindTransactionBoundary checks that, for any input, the result is either no boundary or the
// start of a transaction within the log.
func FuzzFindTransactionBoundary(f *testing.F) {
	f.Add(buildLog(15, 163, 162, 23, 16, 162, 23, 16), int64(300))
	f.Add(buildLog(15, 35, 33, 2, 19, 30, 16, 42, 16), int64(500))
	f.Add(buildLog(15, 164, 162), int64(1))
	f.Add(buildLog(15)[:20], int64(0))
	f.Add([]byte(binlog.Magic), int64(0))
	f.Fuzz(func(t *testing.T, log []byte, minOffset int64) {
		first, found, err := findTransactionBoundary(t.Context(), bytes.NewReader(log), minOffset)
		if err != nil && !errors.Is(err, errUnparsableLog) {
			t.Fatal(err)
		}
		if found != 0 && (found < minOffset || first > found || first < 4 || found+19 > int64(len(log)) ||
			!binlog.ParseHeader(log[found:]).Kind.BeginsTransaction() ||
			!binlog.ParseHeader(log[first:]).Kind.BeginsTransaction()) {
			t.Errorf("log of %d bytes: invalid first transaction at %d, or first one after %d at %d", len(log), first, minOffset, found)
		}
	})
}
