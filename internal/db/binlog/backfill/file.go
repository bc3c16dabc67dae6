package backfill

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/baton-db/baton/internal/db/binlog"
)

// eventReader reads the events of one log file in order.
type eventReader struct {
	*os.File
	reader *bufio.Reader
	path   string
	size   int64

	eventStart int64 // offset of the current event
	eventEnd   int64 // offset of the next event
	readPos    int64 // number of bytes read so far
	header     [binlog.HeaderLength]byte

	format formatDescription
}

func openEventReader(path string) (*eventReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the binary log: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the binary log: %w", err), f.Close())
	}
	r := &eventReader{File: f, reader: bufio.NewReaderSize(f, 256<<10), path: path, size: info.Size()}
	magic := make([]byte, len(binlog.Magic))
	_, err = io.ReadFull(r.reader, magic)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		r.eventEnd = r.size // the file is truncated inside its magic number
	case err != nil:
		return nil, errors.Join(fmt.Errorf("read %s: %w", path, err), f.Close())
	case string(magic) != binlog.Magic:
		return nil, errors.Join(unreadableError("log file %s is encrypted or is not a binary log", filepath.Base(path)), f.Close())
	default:
		r.eventEnd = int64(len(binlog.Magic))
	}

	r.readPos = r.eventEnd
	return r, nil
}

// nextEvent advances to the next event. It returns io.EOF at the end of the file, and
// io.ErrUnexpectedEOF if the remaining bytes are not a complete event.
func (f *eventReader) nextEvent() (binlog.Header, error) {
	if err := f.skipBytes(f.eventEnd - f.readPos); err != nil {
		return binlog.Header{}, err
	}
	f.eventStart = f.eventEnd
	left := f.size - f.eventStart
	if left == 0 {
		return binlog.Header{}, io.EOF
	}
	if left < binlog.HeaderLength {
		return binlog.Header{}, io.ErrUnexpectedEOF
	}
	if _, err := io.ReadFull(f.reader, f.header[:]); err != nil {
		return binlog.Header{}, fmt.Errorf("read %s: %w", f.path, err)
	}
	f.readPos += binlog.HeaderLength
	h := binlog.ParseHeader(f.header[:])
	if !h.IsPlausible(left) {
		f.eventEnd = f.readPos
		return h, io.ErrUnexpectedEOF
	}
	f.eventEnd = f.eventStart + h.Length
	switch {
	case h.Kind == binlog.FormatDescription:
	case f.eventStart == int64(len(binlog.Magic)):
		return h, unreadableError("log file %s does not start with a format description event", filepath.Base(f.path))
	default:
		return h, nil
	}

	event, err := f.readEvent()
	if err != nil {
		return h, err
	}
	f.format, err = normalizeFormatDescription(event)
	if err != nil {
		err = fmt.Errorf("%s: %w", filepath.Base(f.path), err)
	}
	return h, err
}

// readBody reads up to maxBytes of the current event after its header.
func (f *eventReader) readBody(maxBytes int64) ([]byte, error) {
	b := make([]byte, min(maxBytes, f.eventEnd-f.readPos))
	n, err := io.ReadFull(f.reader, b)
	f.readPos += int64(n)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.path, err)
	}
	return b, nil
}

// readEvent reads the whole current event. Use it only for small events.
func (f *eventReader) readEvent() ([]byte, error) {
	const maxBytes = 1 << 20
	if f.eventEnd-f.eventStart > maxBytes {
		return nil, unreadableError("an event in %s is unexpectedly large: %d bytes", filepath.Base(f.path), f.eventEnd-f.eventStart)
	}
	body, err := f.readBody(maxBytes)
	return append(append([]byte{}, f.header[:]...), body...), err
}

func (f *eventReader) skipBytes(n int64) error {
	for n > 0 {
		skipped, err := f.reader.Discard(int(min(n, 1<<20)))
		f.readPos += int64(skipped)
		n -= int64(skipped)
		if err != nil {
			return fmt.Errorf("read %s: %w", f.path, err)
		}
	}
	return nil
}
