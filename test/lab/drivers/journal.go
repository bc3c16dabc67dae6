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

// A journal holds the parsed output of the clients of one process.
type journal struct {
	file   string
	offset int64
	// attempts holds the write attempts of each worker of each client, in order.
	attempts map[workerID][]attempt
	// otherOutput is the end of the output that is not an attempt report.
	otherOutput string
}

// A workerID identifies one concurrent writer of a client.
type workerID struct{ client, number int }

// An attempt is the compact form of an AttemptReport. A run stores millions of them.
type attempt struct {
	n            int32
	start, end   time.Duration // time since the Unix epoch
	writeFailure *writeFailure // nil if the write was acknowledged
}

// A writeFailure describes why a write was not acknowledged.
type writeFailure struct {
	whileConnecting bool
	code            int
	text            string
}

// read parses the output that was added since the previous call.
func (j *journal) read() error {
	f, err := os.Open(j.file)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the process has just started and has no log yet
	}
	if err != nil {
		return fmt.Errorf("read the client output: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, j.offset, 1<<40))
	if err != nil {
		return fmt.Errorf("read the client output: %w", err)
	}

	whole := b[:bytes.LastIndexByte(b, '\n')+1]
	j.offset += int64(len(whole))
	for line := range bytes.Lines(whole) {
		j.add(line)
	}
	return nil
}

func (j *journal) add(line []byte) {
	var a AttemptReport
	if err := json.Unmarshal(line, &a); err != nil || a.ClientNumber == 0 {
		const maxOutput = 2000
		j.otherOutput += string(line)
		j.otherOutput = j.otherOutput[max(0, len(j.otherOutput)-maxOutput):]
		return
	}
	ms := func(at float64) time.Duration { return time.Duration(at * float64(time.Millisecond)) }
	taken := attempt{n: int32(a.N), start: ms(a.Start), end: ms(a.End)}
	if !a.OK {
		taken.writeFailure = &writeFailure{whileConnecting: a.Stage != "execute", code: a.Code, text: a.Text}
	}
	if j.attempts == nil {
		j.attempts = map[workerID][]attempt{}
	}
	w := workerID{a.ClientNumber, a.Worker}
	j.attempts[w] = append(j.attempts[w], taken)
}

// hasWrittenSince reports whether a worker's latest write started after the given time and was
// acknowledged.
func hasWrittenSince(all []attempt, after time.Duration) bool {
	if len(all) == 0 {
		return false
	}
	last := all[len(all)-1]
	return last.writeFailure == nil && last.start > after
}
