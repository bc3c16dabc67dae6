package lab

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ioController returns the name of the cgroup controller that limits disk I/O.
func ioController() string {
	if isCgroupV2("io") {
		return "io"
	}
	return "blkio"
}

// CheckDiskThrottling returns an error if this machine cannot throttle a server's disk I/O.
func CheckDiskThrottling() error { return checkCgroupSupport(ioController()) }

// ThrottleDiskWrites limits the disk writes of the node's server to rate bytes per second, until
// restore is called. The lab needs dedicated disks, because on a shared file system the limit would
// delay the journal for all servers.
func (fs *Faults) ThrottleDiskWrites(node string, rate int64) (restore func(context.Context) error, err error) {
	return fs.limitDisk(node, "write", rate)
}

// ThrottleDiskReads is like ThrottleDiskWrites, but limits reads. Reads from the page cache are not
// limited.
func (fs *Faults) ThrottleDiskReads(node string, rate int64) (restore func(context.Context) error, err error) {
	return fs.limitDisk(node, "read", rate)
}

func (fs *Faults) limitDisk(node, direction string, rate int64) (restore func(context.Context) error, err error) {
	if !fs.Disks {
		return nil, errors.New("throttle the server's disk: the lab has no dedicated disks")
	}
	p, err := fs.runningProcess(serverProcessName(node))
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Stat(fs.disk(node).MountPoint, &st); err != nil {
		return nil, fmt.Errorf("find the disk of %s: %w", node, err)
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	g := fs.cgroup(ioController(), node)
	limit := [2]string{"blkio.throttle." + direction + "_bps_device", fmt.Sprintf("%s %d", device, rate)}
	if g.isV2 {
		limit = [2]string{"io.max", fmt.Sprintf("%s %cbps=%d", device, direction[0], rate)}
	}
	if err := g.applyLimits(p.PID, limit); err != nil {
		return nil, errors.Join(err, g.remove(context.Background()))
	}
	return g.remove, nil
}
