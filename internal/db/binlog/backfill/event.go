package backfill

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/baton-db/baton/internal/db/binlog"
)

// Where more is in an event, and what it says.
const (
	flagInUse     = 0x01
	flagMadeUp    = 0x20 // artificial: it is in no log
	checksum      = 4    // bytes
	standalone    = 0x01 // MariaDB's GTID event: one statement, without a COMMIT
	createdAt     = binlog.HeaderLength + 2 + 50
	versionLength = 50
)

// seal gives an event its checksum anew.
func seal(event []byte) {
	n := len(event) - checksum
	binary.LittleEndian.PutUint32(event[n:], crc32.ChecksumIEEE(event[:n]))
}

// rotation is the made-up event by which a source names the file that follows.
func rotation(server uint32, file string, pos uint64, checksums bool) []byte {
	b := make([]byte, binlog.HeaderLength+8, binlog.HeaderLength+8+len(file)+checksum)
	b[binlog.KindOffset] = byte(binlog.Rotate)
	binary.LittleEndian.PutUint32(b[binlog.ServerIDOffset:], server)
	binary.LittleEndian.PutUint16(b[binlog.FlagsOffset:], flagMadeUp)
	binary.LittleEndian.PutUint64(b[binlog.HeaderLength:], pos)
	b = append(b, file...)
	if checksums {
		b = append(b, 0, 0, 0, 0)
	}
	binary.LittleEndian.PutUint32(b[binlog.LengthOffset:], uint32(len(b)))
	if checksums {
		seal(b)
	}
	return b
}

// description is what a file says of itself.
type description struct {
	version   string
	checksums bool
}

// describe reads a description event, and makes of it one that can be sent: of a
// log that is closed, and of no server that has just started.
func describe(event []byte) (description, error) {
	if len(event) < createdAt+4+1+1+checksum {
		return description{}, unreadable("its description is %d bytes long", len(event))
	}
	event[binlog.FlagsOffset] &^= flagInUse
	copy(event[createdAt:], []byte{0, 0, 0, 0})
	binary.LittleEndian.PutUint32(event[binlog.EndPosOffset:], 0)
	seal(event)
	v, _, _ := bytes.Cut(event[binlog.HeaderLength+2:binlog.HeaderLength+2+versionLength], []byte{0})
	d := description{version: string(v)}
	switch algorithm := event[len(event)-checksum-1]; algorithm {
	case 0:
	case 1:
		d.checksums = true
	default:
		return d, unreadable("its events have checksums of kind %d", algorithm)
	}
	return d, nil
}

// gtidList reads what MariaDB had logged before a file.
func gtidList(body []byte) (text string, ok bool) {
	if len(body) < 4 {
		return "", false
	}
	n := int64(binary.LittleEndian.Uint32(body) & (1<<28 - 1)) // the rest are flags
	body = body[4:]
	if int64(len(body)) < 16*n {
		return "", false
	}
	var all []string
	for ; n > 0; n-- {
		all = append(all, fmt.Sprintf("%d-%d-%d", binary.LittleEndian.Uint32(body), binary.LittleEndian.Uint32(body[4:]),
			binary.LittleEndian.Uint64(body[8:])))
		body = body[16:]
	}
	return strings.Join(all, ","), true
}

// previousGTIDs reads what MySQL had logged before a file. Sets with tags have
// another form, which says so in its first bytes.
func previousGTIDs(body []byte) (text string, ok bool) {
	if len(body) < 8 || body[7] != 0 {
		return "", false
	}
	n := binary.LittleEndian.Uint64(body)
	body = body[8:]
	var all []string
	for ; n > 0; n-- {
		if len(body) < 24 {
			return "", false
		}
		source, intervals, _ := binlog.ParseMySQLGTID(append([]byte{0}, body[:24]...))
		body = body[24:]
		if intervals > uint64(len(body)/16) {
			return "", false
		}
		one := source
		for ; intervals > 0; intervals-- {
			first, behind := binary.LittleEndian.Uint64(body), binary.LittleEndian.Uint64(body[8:])
			one += fmt.Sprintf(":%d-%d", first, behind-1)
			body = body[16:]
		}
		all = append(all, one)
	}
	return strings.Join(all, ","), true
}

// queryText is the beginning of the text of a statement; most is how much of it.
func queryText(body []byte, checksums bool) string {
	if checksums && len(body) >= checksum {
		body = body[:len(body)-checksum]
	}
	_, text := binlog.QueryText(body)
	return text
}
