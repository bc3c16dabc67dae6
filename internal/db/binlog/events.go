package binlog

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// ParseMariaDBGTID parses the body of a MariaDB GTID event.
func ParseMariaDBGTID(h Header, body []byte) (id string, flags byte, ok bool) {
	if len(body) < 13 {
		return "", 0, false
	}
	return fmt.Sprintf("%d-%d-%d", binary.LittleEndian.Uint32(body[8:]), h.ServerID, binary.LittleEndian.Uint64(body)),
		body[12], true
}

// ParseMySQLGTID parses the body of a MySQL GTID event.
func ParseMySQLGTID(body []byte) (source string, number uint64, ok bool) {
	if len(body) < 25 {
		return "", 0, false
	}
	u := body[1:17]
	var b []byte
	for i, p := range [][]byte{u[:4], u[4:6], u[6:8], u[8:10], u[10:]} {
		if i > 0 {
			b = append(b, '-')
		}
		b = hex.AppendEncode(b, p)
	}
	return string(b), binary.LittleEndian.Uint64(body[17:]), true
}

// ParseQueryEvent returns the default schema and the SQL statement of a query event. body must not
// include the event's checksum. Both results are empty if body is too short.
func ParseQueryEvent(body []byte) (schema, text string) {
	const postHeaderLength = 4 + 4 + 1 + 2 + 2 // thread ID, run time, schema name length, error code, status length
	if len(body) < postHeaderLength {
		return "", ""
	}
	name := postHeaderLength + int(binary.LittleEndian.Uint16(body[11:]))
	at := name + int(body[8]) + 1
	if at > len(body) {
		return "", ""
	}
	return string(body[name : at-1]), string(body[at:])
}
