package backfill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog"
)

// findInRelayLog is Find for the relay log of a replica whose receiver has stopped. Its files do not
// say what came before them, so the search begins at a transaction that the other server has.
func (l Log) findInRelayLog(ctx context.Context, have gtid.Set, looked func(int64)) (Tail, error) {
	for from := len(l.Files) - 1; from >= 0; from-- {
		head, err := l.readHead(l.Files[from])
		if err != nil {
			return Tail{}, err
		}
		if !head.hasCommon(have) {
			continue
		}
		l.Had = have // most of it is older than the relay log
		tail, err := l.walkFrom(ctx, from, &walk{log: l, have: have, looked: looked})
		for i := 0; err == nil && i < len(tail.parts); i++ {
			head, err = l.readHead(tail.parts[i].path)
			if tail.parts[i].description = head.description; err == nil && head.checksums != tail.parts[i].checksums {
				err = unreadable("the source's checksums change within %s", filepath.Base(tail.parts[i].path))
			}
		}
		return tail, err
	}
	return Tail{}, fmt.Errorf("%w: no relay log file begins with a transaction that both servers have", ErrPurged)
}

// relayHead is the beginning of a relay log file.
type relayHead struct {
	description int64 // offset of the source's description event, which follows the replica's own
	checksums   bool
	first       gtid.Set // the first transaction that begins in the file; zero if there is none
}

func (h relayHead) hasCommon(have gtid.Set) bool { return !h.first.IsZero() && have.Contains(h.first) }

func (l Log) readHead(path string) (head relayHead, err error) {
	f, err := openFile(path)
	if err != nil {
		return head, err
	}
	defer f.Close()
	for w := (&walk{log: l}); ; {
		h, err := f.next()
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return head, nil
		}
		if err == nil {
			_, err = w.event(f, h)
		}
		switch {
		case err != nil:
			return head, err
		case h.Kind == binlog.FormatDescription:
			head.description, head.checksums = f.at, f.descr.checksums
		case w.group.id != "":
			head.first, err = gtid.ParseTransaction(w.group.id)
			return head, err
		}
	}
}
