package txreport

import (
	"context"
	"fmt"
	"os"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog"
)

// HasShutdownAfterErrantGTIDs reports whether the binary log shows a shutdown of the server after the
// first of the job's transactions. executed must include all earlier transactions.
func (j ReportJob) HasShutdownAfterErrantGTIDs(ctx context.Context, executed gtid.Set) (bool, error) {
	files, _, err := j.LogFilesAfterGTIDs(ctx, executed.Subtract(j.ErrantGTIDs))
	if err != nil {
		return false, err
	}
	for _, path := range files {
		if found, err := endsWithStopEvent(path); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// endsWithStopEvent reports whether a log file ends with the event that a shutdown writes. That event
// consists of a header and an optional checksum.
func endsWithStopEvent(path string) (bool, error) {
	const checksumLength = 4
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	tail := make([]byte, binlog.HeaderLength+checksumLength)
	info, err := f.Stat()
	if err == nil {
		_, err = f.ReadAt(tail, info.Size()-int64(len(tail)))
	}
	if err != nil {
		return false, fmt.Errorf("read the end of %s: %w", path, err)
	}
	for _, event := range [][]byte{tail, tail[checksumLength:]} {
		if h := binlog.ParseHeader(event); h.Kind == binlog.Stop && h.Length == int64(len(event)) {
			return true, nil
		}
	}
	return false, nil
}
