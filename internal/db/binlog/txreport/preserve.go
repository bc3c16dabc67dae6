package txreport

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// reservedDiskBytes is the disk space that a report or a copy of binary logs leaves free, because the store is
// usually on the same disk.
const reservedDiskBytes = 64 << 20

// usableDiskBytes returns how much a copy may write to dir. The result can be negative.
func usableDiskBytes(dir string) (int64, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return 0, fmt.Errorf("check the free disk space in %s: %w", dir, err)
	}
	return int64(disk.Bavail)*disk.Bsize - reservedDiskBytes, nil
}

// PreserveLogs saves the binary logs from the first errant transaction onward in a report's directory,
// because they contain the exact values. It skips files that are already there, and creates hard links
// if it can. Otherwise it copies the files, but only if all of them fit. A copy omits the transactions
// before the first errant one, so offsets in the server's log do not apply to it.
func (u UndoInfo) PreserveLogs(ctx context.Context, files []string, reportDir string) error {
	dir := filepath.Join(reportDir, SavedBinlogDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the directory for the saved binary logs: %w", err)
	}
	first := u.indexOfFile(files)
	if first < 0 {
		return nil
	}
	var copies []logCopy
	var needed int64
	for _, f := range files[first:] {
		to := filepath.Join(dir, filepath.Base(f))
		if _, err := os.Lstat(to); err == nil || os.Link(f, to) == nil {
			continue
		}
		c, err := u.planCopy(ctx, f, to)
		if err != nil {
			return fmt.Errorf("save binary log %s: %w", f, err)
		}
		copies, needed = append(copies, c), needed+c.headerBytes+c.end-c.start
	}
	usable, err := usableDiskBytes(dir)
	if err != nil {
		return err
	}
	if needed > 0 && needed > usable {
		return fmt.Errorf("save the binary logs: not enough disk space in %s: free %d MiB there", filepath.Dir(reportDir), (needed-usable)>>20+1)
	}
	for _, c := range copies {
		if err := c.write(ctx); err != nil {
			return fmt.Errorf("save binary log %s: %w", c.from, err)
		}
	}
	return syncDir(dir)
}

// logCopy describes a copy of a binary log's header, followed by the bytes from start to end.
type logCopy struct {
	from, to                string
	headerBytes, start, end int64
}

func (u UndoInfo) planCopy(ctx context.Context, from, to string) (logCopy, error) {
	in, err := os.Open(from)
	if err != nil {
		return logCopy{}, err
	}
	defer in.Close()
	c := logCopy{from: from, to: to}
	if filepath.Base(from) == u.File {
		if c.headerBytes, c.start, err = findTransactionBoundary(ctx, in, int64(u.Position)); err != nil || c.start != int64(u.Position) {
			c.headerBytes, c.start = 0, 0 // copy the whole file
		}
	}
	c.end, err = in.Seek(0, io.SeekEnd)
	return c, err
}

func (c logCopy) write(ctx context.Context) error {
	in, err := os.Open(c.from)
	if err != nil {
		return err
	}
	defer in.Close()
	return atomicfile.WriteFunc(c.to, 0o600, nil, func(out io.Writer) error {
		if err := copyRange(ctx, out, in, 0, c.headerBytes); err != nil {
			return err
		}
		return copyRange(ctx, out, in, c.start, c.end-c.start)
	})
}
