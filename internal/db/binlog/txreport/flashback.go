package txreport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/baton-db/baton/internal/core/flavor"
)

// maxUndoStatementBytes is the size limit for one BINLOG statement. The server also limits it to
// max_allowed_packet.
const maxUndoStatementBytes = 256 << 20

// ForEachUndoStatement calls do with each statement that undoes the errant transactions, newest
// transaction first. The statements are BINLOG statements with row events from mariadb-binlog
// --flashback. The errant transactions must be the last ones in the log. If they are not,
// UndoInfo.Blocker is set and ForEachUndoStatement returns an error.
func (j ReportJob) ForEachUndoStatement(ctx context.Context, u UndoInfo, do func(statement string) error) error {
	first := slices.IndexFunc(j.Files, func(f string) bool { return filepath.Base(f) == u.File })
	switch {
	case j.Flavor != flavor.MariaDB:
		return errors.New("rewind is not supported on MySQL")
	case u.Blocker != "":
		return fmt.Errorf("undo transactions: %s", u.Blocker)
	case first < 0:
		return fmt.Errorf("undo transactions: binary log %s, which contains the first transaction, no longer exists", u.File)
	}

	args := append([]string{"--no-defaults", "--verify-binlog-checksum", "--flashback",
		fmt.Sprintf("--start-position=%d", u.Position)}, j.Files[first:]...)
	stderr, err := j.runDecoder(ctx, args, func(out io.Reader) error { return extractBinlogStatements(out, do) })
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return fmt.Errorf("%s --flashback: %w: %s", j.DecoderProgram, err, stderr)
	}
	return err
}

// extractBinlogStatements calls the callback with each BINLOG statement in the output of
// mariadb-binlog. Only these statements change data. The rest of the output is settings and
// transaction boundaries.
func extractBinlogStatements(r io.Reader, do func(string) error) error {
	in := newLineReader(r)
	in.maxLineLength = maxUndoStatementBytes
	var statement bytes.Buffer
	for {
		line, cut, err := in.next()
		if errors.Is(err, io.EOF) {
			if statement.Len() > 0 {
				return errors.New("read the row events to undo: the last statement is incomplete")
			}
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the row events to undo: %w", err)
		}
		switch {
		case statement.Len() == 0 && !bytes.HasPrefix(line, []byte("BINLOG '")):
			if bytes.HasPrefix(line, []byte("BINLOG ")) || bytes.HasPrefix(line, []byte("SET @binlog_fragment")) {
				return errors.New("a row event is too big for one statement (max_allowed_packet)")
			}
			continue
		case cut || statement.Len()+len(line) > maxUndoStatementBytes:
			return fmt.Errorf("a row event is larger than %d MiB", maxUndoStatementBytes>>20)
		}

		if end, ok := bytes.CutSuffix(line, []byte("/*!*/;")); ok {
			statement.Write(end)
			if err := do(statement.String()); err != nil {
				return err
			}
			statement.Reset()
			continue
		}

		statement.Write(line)
		statement.WriteByte('\n')
	}
}
