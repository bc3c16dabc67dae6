package drivers

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// A journal is what the clients of one process have printed so far.
type journal struct {
	file   string
	offset int64
	// attempts are those of each worker of each client, in order.
	attempts map[worker][]attempt
	// noise is the end of what else it printed.
	noise string
}

// A worker is one part of a client that writes.
type worker struct{ client, number int }

// An attempt is an Attempt, kept small: there are millions.
type attempt struct {
	n          int32
	start, end time.Duration // since 1970
	failure    *failure      // nil: the write was acknowledged
}

// A failure is why one was not.
type failure struct {
	borrowing bool
	code      int
	text      string
}

// read takes in what was printed since the last time.
func (j *journal) read() error {
	f, err := os.Open(j.file)
	if errors.Is(err, os.ErrNotExist) {
		return nil // it has just been started
	}
	if err != nil {
		return fmt.Errorf("read what a client printed: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, j.offset, 1<<40))
	if err != nil {
		return fmt.Errorf("read what a client printed: %w", err)
	}

	whole := b[:bytes.LastIndexByte(b, '\n')+1]
	j.offset += int64(len(whole))
	for line := range bytes.Lines(whole) {
		j.add(line)
	}
	return nil
}

func (j *journal) add(line []byte) {
	var a Attempt
	if err := json.Unmarshal(line, &a); err != nil || a.Client == 0 {
		const enough = 2000
		j.noise += string(line)
		j.noise = j.noise[max(0, len(j.noise)-enough):]
		return
	}
	ms := func(at float64) time.Duration { return time.Duration(at * float64(time.Millisecond)) }
	taken := attempt{n: int32(a.N), start: ms(a.Start), end: ms(a.End)}
	if !a.OK {
		taken.failure = &failure{borrowing: a.Stage != "execute", code: a.Code, text: a.Text}
	}
	if j.attempts == nil {
		j.attempts = map[worker][]attempt{}
	}
	w := worker{a.Client, a.Worker}
	j.attempts[w] = append(j.attempts[w], taken)
}

// wroteSince reports whether a worker began a write after a time that was acknowledged, with
// no failure since.
func wroteSince(all []attempt, after time.Duration) bool {
	if len(all) == 0 {
		return false
	}
	last := all[len(all)-1]
	return last.failure == nil && last.start > after
}
