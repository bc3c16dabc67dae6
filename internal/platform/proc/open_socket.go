package proc

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
)

// maxDescriptorsPerProcess limits how many file descriptors of a process are examined, starting
// with the lowest. A proxy can have a million descriptors, but it opens its listeners before it
// accepts any client.
const maxDescriptorsPerProcess = 1024

// IsSocketOpen reports whether any process still has a socket with one of the given inodes open,
// even if the socket has stopped listening. It returns false when ctx is done. It starts with the
// highest PID, because a process that was reloaded recently is usually among the newest.
func IsSocketOpen(ctx context.Context, inodes []uint32) bool {
	var targets []string
	for _, inode := range inodes {
		targets = append(targets, fmt.Sprintf("socket:[%d]", inode))
	}
	for _, pid := range slices.Backward(readDirNames("/proc", -1)) {
		if _, err := strconv.Atoi(pid); err != nil {
			continue
		}
		if ctx.Err() != nil {
			return false
		}
		dir := "/proc/" + pid + "/fd/"
		for _, fd := range readDirNames(dir, maxDescriptorsPerProcess) {
			if target, err := os.Readlink(dir + fd); err == nil && slices.Contains(targets, target) {
				return true
			}
		}
	}
	return false
}

// readDirNames returns the first names in a directory of /proc, which the kernel lists in numeric
// order. It ignores errors, because a process can exit at any time.
func readDirNames(dir string, limit int) []string {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(limit)
	return names
}
