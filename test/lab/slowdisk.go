package lab

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ioController is the name of the controller that limits disks.
func ioController() string {
	if unified("io") {
		return "io"
	}
	return "blkio"
}

// CheckSlowDisk says why this machine cannot limit a server's writes.
func CheckSlowDisk() error { return canCgroup(ioController()) }

// SlowDisk limits the writes of a node's server, in bytes a second, until restore is called.
// The lab needs disks of its own: on a shared file system the limit would hold up the journal of all.
func (fs *Faults) SlowDisk(node string, rate int64) (restore func(context.Context) error, err error) {
	return fs.limitDisk(node, "write", rate)
}

// SlowReads is SlowDisk for what the server reads, unless that is in the page cache.
func (fs *Faults) SlowReads(node string, rate int64) (restore func(context.Context) error, err error) {
	return fs.limitDisk(node, "read", rate)
}

func (fs *Faults) limitDisk(node, direction string, rate int64) (restore func(context.Context) error, err error) {
	if !fs.Disks {
		return nil, errors.New("limit a server's disk: the lab has no disks of its own")
	}
	p, err := fs.running(serverName(node))
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Stat(fs.disk(node).At, &st); err != nil {
		return nil, fmt.Errorf("find the disk of %s: %w", node, err)
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	g := fs.cgroup(ioController(), node)
	limit := [2]string{"blkio.throttle." + direction + "_bps_device", fmt.Sprintf("%s %d", device, rate)}
	if g.two {
		limit = [2]string{"io.max", fmt.Sprintf("%s %cbps=%d", device, direction[0], rate)}
	}
	if err := g.limit(p.PID, limit); err != nil {
		return nil, errors.Join(err, g.remove(context.Background()))
	}
	return g.remove, nil
}
