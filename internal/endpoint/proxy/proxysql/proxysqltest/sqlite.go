package proxysqltest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// sqliteDB is an in-memory SQLite database in a child process.
type sqliteDB struct {
	cmd *exec.Cmd
	in  io.WriteCloser

	mu  sync.Mutex
	out *bufio.Reader
}

// endMarker is printed after the output of each statement, and columnSeparator between columns.
const (
	endMarker       = "\x1edone"
	columnSeparator = "\x1f"
)

func startSQLite(t testing.TB) *sqliteDB {
	t.Helper()
	s := &sqliteDB{cmd: exec.Command(endpointtest.FindProgram(t, "sqlite3"), "-batch", ":memory:")}
	var err error
	if s.in, err = s.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}

	// Use one pipe for stdout and stderr. sqlite3 flushes one before it writes to the other.
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	s.cmd.Stderr, s.out = s.cmd.Stdout, bufio.NewReader(out)
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.cmd.Process.Kill(); _ = s.cmd.Wait() })
	if _, _, err := s.run(".mode list\n.separator \"\\037\"\n.headers on\nATTACH DATABASE ':memory:' AS disk;"); err != nil {
		t.Fatal(err)
	}
	return s
}

var sqliteErrorPattern = regexp.MustCompile(`^(?:Parse|Runtime) error near line \d+: (.*?)(?: \(\d+\))?$`)

// run executes a statement and returns its result. Values must not contain line breaks.
func (s *sqliteDB) run(statement string) (columns []string, rows [][]string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := fmt.Fprintf(s.in, "%s;\n.print \"%s\"\n", statement, endMarker); err != nil {
		return nil, nil, err
	}
	var sqlErr error
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			return nil, nil, fmt.Errorf("sqlite3 has exited: %w", err)
		}
		line = strings.TrimSuffix(line, "\n")
		match := sqliteErrorPattern.FindStringSubmatch(line)
		switch {
		case line == endMarker:
			return columns, rows, sqlErr
		case sqlErr != nil: // skip the lines that show the position of the error
		case match != nil:
			sqlErr = errors.New(match[1])
		case columns == nil:
			columns = strings.Split(line, columnSeparator)
		default:
			rows = append(rows, strings.Split(line, columnSeparator))
		}
	}
}
