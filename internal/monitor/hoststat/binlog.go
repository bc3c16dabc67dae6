package hoststat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// binaryLogName matches the numbered files of a binary or relay log.
var binaryLogName = regexp.MustCompile(`\.\d{6,}$`)

func isBinaryLog(path string) bool {
	name := filepath.Base(path)
	return binaryLogName.MatchString(name) && !strings.Contains(name, "relay")
}

// BinaryLogs is the state of a server's binary log files. It is read from the kernel, because the
// server does not respond to queries about its log during a large commit.
type BinaryLogs struct {
	fileSizes   map[string]int64 // size of each binary log file, keyed by path
	fileOffsets map[string]int64 // offset of each open log file, keyed by path and descriptor
}

// ReadBinaryLogs returns the state of the binary logs that a process has open. If it cannot inspect
// the process, it uses the logs in the data directory.
func ReadBinaryLogs(pid int, dataDir string) BinaryLogs {
	logs := BinaryLogs{fileSizes: map[string]int64{}, fileOffsets: map[string]int64{}}
	addSize := func(path, statPath string) bool {
		if !isBinaryLog(path) {
			return false
		}
		info, err := os.Stat(statPath)
		if err == nil {
			logs.fileSizes[path] = info.Size()
		}
		return err == nil
	}

	dir := fmt.Sprintf("/proc/%d/fd", pid)
	fds, _ := os.ReadDir(dir)
	for _, fd := range fds {
		link := filepath.Join(dir, fd.Name())
		if path, err := os.Readlink(link); err == nil && addSize(path, link) {
			var offset int64
			info, _ := os.ReadFile(filepath.Join(dir+"info", fd.Name()))
			if _, err := fmt.Sscanf(string(info), "pos:%d", &offset); err == nil {
				logs.fileOffsets[path+" "+fd.Name()] = offset
			}
		}
	}
	if len(logs.fileSizes) == 0 {
		files, _ := os.ReadDir(dataDir)
		for _, f := range files {
			addSize(filepath.Join(dataDir, f.Name()), filepath.Join(dataDir, f.Name()))
		}
	}
	return logs
}

// WasWrittenSince reports whether a binary log has grown since an earlier sample, or the server has
// rotated to a new one.
func (l BinaryLogs) WasWrittenSince(before BinaryLogs) bool {
	return anyValueIncreased(before.fileSizes, l.fileSizes) || len(before.fileSizes) > 0 && l.highestSequence() > before.highestSequence()
}

// highestSequence returns the highest sequence number among the log file names.
func (l BinaryLogs) highestSequence() (number int) {
	for path := range l.fileSizes {
		n, _ := strconv.Atoi(strings.TrimPrefix(filepath.Ext(path), "."))
		number = max(number, n)
	}
	return number
}

// WasReadSince reports whether a reader, such as a replica's dump thread, has advanced in a binary
// log since an earlier sample.
func (l BinaryLogs) WasReadSince(before BinaryLogs) bool {
	return anyValueIncreased(before.fileOffsets, l.fileOffsets)
}

func anyValueIncreased(before, now map[string]int64) bool {
	for key, was := range before {
		if now[key] > was {
			return true
		}
	}
	return false
}
