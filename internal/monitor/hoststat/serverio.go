package hoststat

import (
	"path/filepath"

	"github.com/prometheus/procfs"
)

// ServerIO returns how many bytes the database server that works in a data directory has read and
// written. It finds a server that does not listen, as during crash recovery or a shutdown.
func ServerIO(dataDir string) (bytes uint64, found bool) {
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
		// Asynchronous I/O shows only in the last two counters, cached reads only in the first.
		io, _ := p.IO()
		bytes, found = bytes+io.RChar+io.WChar+io.ReadBytes+io.WriteBytes, true
	}
	return bytes, found
}
