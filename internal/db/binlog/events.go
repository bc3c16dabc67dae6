package binlog

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// MariaDBGTID reads the body of MariaDB's GTID event.
func MariaDBGTID(h Header, body []byte) (id string, flags byte, ok bool) {
	if len(body) < 13 {
		return "", 0, false
	}
	return fmt.Sprintf("%d-%d-%d", binary.LittleEndian.Uint32(body[8:]), h.Server, binary.LittleEndian.Uint64(body)),
		body[12], true
}

// MySQLGTID reads the body of MySQL's GTID event.
func MySQLGTID(body []byte) (source string, number uint64, ok bool) {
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

// QueryText returns the default schema and the statement from the body of a query event, given
// without its checksum. Both are empty if the body is too short.
func QueryText(body []byte) (schema, text string) {
	const post = 4 + 4 + 1 + 2 + 2 // thread, run time, length of the schema's name, error, length of the status
	if len(body) < post {
		return "", ""
	}
	name := post + int(binary.LittleEndian.Uint16(body[11:]))
	at := name + int(body[8]) + 1
	if at > len(body) {
		return "", ""
	}
	return string(body[name : at-1]), string(body[at:])
}
