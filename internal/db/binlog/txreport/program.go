package txreport

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

// errEnough ends a reading that has found what it wanted.
var errEnough = errors.New("enough has been read")

// decode runs the program over one file and reads what it prints. What the
// program complains of is returned as text: a log that ends too early is no
// error of ours.
func (j Job) decode(ctx context.Context, file string, p *parser) (complaint string, err error) {
	scratch, err := os.MkdirTemp("", "baton-audit-") // where the program unpacks what LOAD DATA brought
	if err != nil {
		return "", fmt.Errorf("decode %s: %w", file, err)
	}
	defer os.RemoveAll(scratch)
	args := []string{"--no-defaults", "--verify-binlog-checksum", "--base64-output=decode-rows", "--local-load=" + scratch}
	if !j.headsOnly {
		args = append(args, "-vv")
	}
	said, err := j.run(ctx, append(args, file), func(out io.Reader) error {
		p.in, p.flavor = newLines(out), j.Flavor
		return p.parse()
	})
	var exit *exec.ExitError
	switch {
	case !errors.As(err, &exit):
		return "", err
	case ctx.Err() != nil:
		return "", ctx.Err()
	}
	return fmt.Sprintf("%s on %s: %v: %s", j.Program, file, err, said), nil
}

// run has the program read logs, and read take in what it prints. It returns what the
// program complained of, and why read or the program failed: *exec.ExitError, if it was the
// program.
func (j Job) run(ctx context.Context, args []string, read func(io.Reader) error) (said string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, j.Program, args...)
	cmd.Env = append(os.Environ(), "TZ=UTC", "LC_ALL=C")
	cmd.WaitDelay = time.Second
	complaints := &tail{most: 4 << 10}
	cmd.Stderr = complaints
	start := j.Start
	if start == nil {
		start = (*exec.Cmd).Start
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = start(cmd)
	}
	if err != nil {
		return "", fmt.Errorf("run %s: %w", j.Program, err)
	}
	reading := read(out)
	if reading != nil {
		cancel() // it would go on printing
	}
	_, _ = io.Copy(io.Discard, out)
	ended := cmd.Wait()
	return complaints.String(), cmp.Or(reading, ended)
}

// tail keeps the beginning of what is written to it, which names the cause.
type tail struct {
	bytes.Buffer
	most int
}

func (t *tail) Write(b []byte) (int, error) {
	if room := t.most - t.Len(); room > 0 {
		t.Buffer.Write(b[:min(room, len(b))])
	}
	return len(b), nil
}

func (t *tail) String() string { return strings.Join(strings.Fields(t.Buffer.String()), " ") }

// relevant returns the files that can hold any of the wanted transactions: a
// log begins by saying what had been logged before it.
func (j Job) relevant(ctx context.Context) (files, notes []string, err error) {
	for i := len(j.Files) - 1; i >= 0; i-- {
		before, known, err := j.before(ctx, j.Files[i])
		if err != nil {
			return nil, nil, err
		}
		if known && j.Want.Subtract(before).Equal(j.Want) {
			return j.Files[i:], nil, nil
		}
	}
	if len(j.Files) > 0 {
		notes = append(notes, fmt.Sprintf("the oldest binary log there is, %s, begins after some of them: they may be gone",
			j.Files[0]))
	}
	return j.Files, notes, nil
}

// before reads what had been logged before a file. It is not known of one whose
// beginning cannot be read.
func (j Job) before(ctx context.Context, file string) (set gtid.Set, known bool, err error) {
	j.headsOnly = true
	var said string
	p := &parser{wanted: func() bool { return false }, visit: func(item any) error {
		switch item := item.(type) {
		case list:
			said, known = item.gtids, true
			return errEnough
		case begin:
			return errEnough
		}
		return nil
	}}

	if _, err := j.decode(ctx, file, p); err != nil && !errors.Is(err, errEnough) {
		return gtid.Set{}, false, err
	}
	if !known {
		return gtid.Set{}, false, nil
	}
	set, err = gtid.Parse(said)
	if err != nil {
		return gtid.Set{}, false, nil // says nothing: older files are read, too
	}
	return set, true, nil
}

// longest is how much of one line is kept. A value can have a gigabyte; what is
// beyond is cut off, and said.
const longest = 8 << 20

// lines reads a text line by line, in bounded memory.
type lines struct {
	in   *bufio.Reader
	held []byte
	most int
}

func newLines(r io.Reader) *lines {
	return &lines{in: bufio.NewReaderSize(r, 256<<10), most: longest}
}

// next returns a line without its end, valid until the next call, and whether
// it was too long and is cut. After the last one it returns io.EOF.
func (l *lines) next() (line []byte, cut bool, err error) {
	l.held = l.held[:0]
	if cap(l.held) > 1<<20 {
		l.held = nil // after a giant, for the many small ones
	}
	for {
		part, err := l.in.ReadSlice('\n')
		if err == nil && len(l.held) == 0 {
			return part[:len(part)-1], false, nil // the usual case: nothing is copied
		}
		if room := l.most - len(l.held); len(part) > room {
			part, cut = part[:max(room, 0)], true
		}
		l.held = append(l.held, part...)
		switch {
		case err == nil:
			if n := len(l.held); n > 0 && l.held[n-1] == '\n' {
				l.held = l.held[:n-1]
			}
			return l.held, cut, nil
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && len(l.held) > 0:
			return l.held, cut, nil
		default:
			return nil, false, err
		}
	}
}
