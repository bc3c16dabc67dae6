package hoststat

import "strings"

// logTail is how far from a binary log's end a reader may be and still count as current.
const logTail = 1 << 20

// BacklogReadSince reports whether a reader that is far from the end of a log has advanced: a dump
// thread that searches for its replica's position, or sends a backlog or a large transaction.
func (l BinaryLogs) BacklogReadSince(before BinaryLogs) bool {
	for key, was := range before.offsets {
		path := key[:strings.LastIndexByte(key, ' ')]
		if l.offsets[key] > was && was+logTail < before.sizes[path] {
			return true
		}
	}
	return false
}
