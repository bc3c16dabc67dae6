package hoststat

import "strings"

// maxCurrentReaderLag is how many bytes a reader may be behind the end of a binary log and still
// count as up to date.
const maxCurrentReaderLag = 1 << 20

// BacklogReadSince reports whether a reader that is far from the end of a log has advanced: a dump
// thread that searches for its replica's position, or sends a backlog or a large transaction.
func (l BinaryLogs) BacklogReadSince(before BinaryLogs) bool {
	for key, was := range before.offsets {
		path := key[:strings.LastIndexByte(key, ' ')]
		if l.offsets[key] > was && was+maxCurrentReaderLag < before.sizes[path] {
			return true
		}
	}
	return false
}
