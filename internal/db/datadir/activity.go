package datadir

import (
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// RecloneProgressBytes returns a byte count that grows while a reclone fetches or prepares its copy of the
// data. It is the size of the copy plus the I/O of the processes that run in the staging or data
// directory. Values that cannot be read count as zero.
func (p Dir) RecloneProgressBytes() uint64 {
	size, _ := TotalBytes(p.StagedCopyPath())
	n := uint64(size)
	staging := p.stagingPath() + string(filepath.Separator)
	processes, _ := procfs.AllProcs()
	for _, process := range processes {
		dir, _ := process.Cwd()
		if dir != string(p) && !strings.HasPrefix(dir+string(filepath.Separator), staging) {
			continue
		}
		// Asynchronous and memory-mapped I/O appears only in ReadBytes and WriteBytes.
		io, _ := process.IO()
		n += io.RChar + io.WChar + io.ReadBytes + io.WriteBytes
	}
	return n
}
