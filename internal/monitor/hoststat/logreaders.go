package hoststat

import "strings"

// maxCaughtUpLagBytes is how many bytes a reader may be behind the end of a binary log and still
// count as up to date.
const maxCaughtUpLagBytes = 1 << 20

// HasLaggingReaderAdvancedSince reports whether a reader that is far from the end of a binary log has
// advanced since an earlier sample. Such a reader is a dump thread that searches for its replica's
// position, or sends a backlog or a large transaction.
func (l BinaryLogs) HasLaggingReaderAdvancedSince(before BinaryLogs) bool {
	for key, was := range before.fileOffsets {
		path := key[:strings.LastIndexByte(key, ' ')]
		if l.fileOffsets[key] > was && was+maxCaughtUpLagBytes < before.fileSizes[path] {
			return true
		}
	}
	return false
}
