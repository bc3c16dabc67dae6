package datadir

import (
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// Activity returns a number of bytes that grows while a copy is fetched or prepared:
// the size of the copy, and the I/O of the processes that work
// in it or in the data directory. What cannot be read counts as nothing.
func (p Place) Activity() uint64 {
	size, _ := Bytes(p.Copy())
	n := uint64(size)
	staging := p.staging() + string(filepath.Separator)
	processes, _ := procfs.AllProcs()
	for _, process := range processes {
		dir, _ := process.Cwd()
		if dir != string(p) && !strings.HasPrefix(dir+string(filepath.Separator), staging) {
			continue
		}
		// Asynchronous and mapped I/O appears only in the last two.
		io, _ := process.IO()
		n += io.RChar + io.WChar + io.ReadBytes + io.WriteBytes
	}
	return n
}
