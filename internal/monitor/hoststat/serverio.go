package hoststat

import (
	"path/filepath"

	"github.com/prometheus/procfs"
)

// ServerIOBytes returns the number of bytes that the database server running in dataDir has read and
// written. It also finds a server that is not listening, for example during crash recovery or
// shutdown.
func ServerIOBytes(dataDir string) (bytes uint64, found bool) {
	dir, err := filepath.EvalSymlinks(dataDir)
	if err != nil {
		return 0, false
	}
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if name, _ := p.Comm(); name != "mysqld" && name != "mariadbd" {
			continue
		}
		if cwd, _ := p.Cwd(); cwd != dir {
			continue
		}
		// Sum all four counters: asynchronous I/O appears only in ReadBytes and WriteBytes, and
		// cached reads only in RChar.
		io, _ := p.IO()
		bytes, found = bytes+io.RChar+io.WChar+io.ReadBytes+io.WriteBytes, true
	}
	return bytes, found
}
