// Package hoststat reads resource statistics of the local host, such as free disk space, read-only
// file systems, and the threads of a process that are blocked on disk I/O.
//
// It only reads data from the kernel. Package detect evaluates it. Invariant: it never waits for a
// disk. The kernel serves all of these reads from memory, even for a stalled file system.
package hoststat

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/detect"
)

// ReadDisk returns the size, free space and read-only state of the file system that contains dir.
// See statfs(2) and proc_pid_mountinfo(5).
func ReadDisk(dir string) (detect.DiskState, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return detect.DiskState{}, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return detect.DiskState{}, fmt.Errorf("stat %s: %w", dir, err)
	}
	d := detect.DiskState{Dir: dir, Free: fs.Bavail * uint64(fs.Bsize), Size: fs.Blocks * uint64(fs.Bsize),
		ReadOnly: fs.Flags&unix.ST_RDONLY != 0}

	// Newer kernels do not set ST_RDONLY on a file system that became read-only after an error.
	// Only its mount options show that state.
	mountinfo, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return detect.DiskState{}, fmt.Errorf("read the mount options of %s: %w", dir, err)
	}
	d.ReadOnly = d.ReadOnly || isReadOnlyFileSystem(mountinfo, unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev)))
	return d, nil
}

// WriteTestBlock writes one block to an unnamed file in dir, and returns when it is on the disk.
func WriteTestBlock(dir string) error {
	if _, err := ReadDisk(dir); err != nil { // NFS has no unnamed files, but this call waits for its server
		return err
	}
	f, err := os.OpenFile(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, f.Close())
}

// DiskStats holds a disk's I/O counters: the number of completed requests since it was attached,
// their total time including queueing, and the number of requests in flight.
type DiskStats struct {
	Requests     uint64
	TotalTime    time.Duration
	InFlight     uint64
	BytesWritten uint64 // total bytes written to or discarded on the disk
}

// ErrNoDisk reports that a directory is not on a local disk with I/O counters, for example on a
// network or in-memory file system.
var ErrNoDisk = errors.New("the directory is not on a local disk")

// ReadDiskStats reads the counters in /proc/diskstats for the disk or partition that contains dir.
func ReadDiskStats(dir string) (DiskStats, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return DiskStats{}, fmt.Errorf("stat %s: %w", dir, err)
	}
	major, minor := unix.Major(uint64(st.Dev)), unix.Minor(uint64(st.Dev))
	if major == 0 { // Without a real device number, as on btrfs, use the mount source.
		mountinfo, err := os.ReadFile("/proc/self/mountinfo")
		if err != nil {
			return DiskStats{}, fmt.Errorf("read the mount options of %s: %w", dir, err)
		}
		var on unix.Stat_t
		if name := mountSource(mountinfo, major, minor); !strings.HasPrefix(name, "/dev/") || unix.Stat(name, &on) != nil {
			return DiskStats{}, fmt.Errorf("inspect the disk of %s: %w", dir, ErrNoDisk)
		}
		major, minor = unix.Major(uint64(on.Rdev)), unix.Minor(uint64(on.Rdev))
	}

	stats, err := os.ReadFile("/proc/diskstats")
	if err != nil {
		return DiskStats{}, fmt.Errorf("read the disk statistics: %w", err)
	}
	t, err := parseDiskStats(stats, major, minor)
	if err != nil {
		return DiskStats{}, fmt.Errorf("inspect the disk of %s: %w", dir, err)
	}
	return t, nil
}

// mountEntries iterates over the mountinfo lines of a device. For each, it yields the fields after
// the dash: the file system type, the mount source and the superblock options.
func mountEntries(mountinfo []byte, major, minor uint32) iter.Seq[[]string] {
	device := fmt.Sprintf("%d:%d", major, minor)
	return func(yield func([]string) bool) {
		for line := range bytes.Lines(mountinfo) {
			mount, fs, ok := strings.Cut(string(line), " - ")
			if f := strings.Fields(mount); !ok || len(f) < 3 || f[2] != device {
				continue
			}
			if f := strings.Fields(fs); len(f) >= 3 && !yield(f) {
				return
			}
		}
	}
}

// mountSource returns the source, usually a device path, from which a file system is mounted.
func mountSource(mountinfo []byte, major, minor uint32) string {
	for fs := range mountEntries(mountinfo, major, minor) {
		return fs[1]
	}
	return ""
}

// parseDiskStats extracts one device's counters from /proc/diskstats
// (Documentation/admin-guide/iostats.rst). The kernel counts flushes since Linux 5.5.
func parseDiskStats(stats []byte, major, minor uint32) (DiskStats, error) {
	const reads, readMS, writes, writeMS, waiting, flushes, flushMS = 3, 6, 7, 10, 11, 18, 19
	const written, discarded, sector = 9, 16, 512
	for line := range bytes.Lines(stats) {
		f := strings.Fields(string(line))
		if len(f) <= waiting || f[0] != strconv.FormatUint(uint64(major), 10) ||
			f[1] != strconv.FormatUint(uint64(minor), 10) {
			continue
		}
		n := make([]uint64, max(len(f), flushMS+1)) // counters that an older kernel lacks stay zero
		for i := reads; i < len(f); i++ {
			var err error
			if n[i], err = strconv.ParseUint(f[i], 10, 64); err != nil {
				return DiskStats{}, fmt.Errorf("parse the disk statistics: %w", err)
			}
		}
		took := n[readMS] + n[writeMS] + n[flushMS]
		return DiskStats{Requests: n[reads] + n[writes] + n[flushes],
			TotalTime: time.Duration(took) * time.Millisecond, InFlight: n[waiting], BytesWritten: (n[written] + n[discarded]) * sector}, nil
	}
	return DiskStats{}, ErrNoDisk
}

// AverageLatency returns the average time per disk request since an earlier sample. elapsed is the
// time since that sample. If requests are in flight but none has completed, it returns elapsed as a
// lower bound. It returns 0 for an idle disk.
func (t DiskStats) AverageLatency(before DiskStats, elapsed time.Duration) time.Duration {
	switch done := t.Requests - before.Requests; {
	case t.Requests < before.Requests || t.TotalTime < before.TotalTime:
		return 0 // the disk was replaced, or its counters were reset
	case done > 0:
		return (t.TotalTime - before.TotalTime) / time.Duration(done)
	case t.InFlight > 0 && before.InFlight > 0:
		return elapsed
	}
	return 0
}

// isReadOnlyFileSystem reports whether the superblock options of a device's file system show that
// it rejects writes.
func isReadOnlyFileSystem(mountinfo []byte, major, minor uint32) bool {
	for fs := range mountEntries(mountinfo, major, minor) {
		for option := range strings.SplitSeq(fs[2], ",") {
			switch option {
			case "ro", "emergency_ro", "shutdown":
				return true
			}
		}
	}
	return false
}

// BlockedThreads returns the threads of a process that are in uninterruptible sleep, typically
// waiting for disk I/O (state D in proc_pid_stat(5)).
func BlockedThreads(pid int) []int { return threadsInState(pid, 'D') }

// IsRunnable reports whether any thread of the process is running or waiting for a CPU (state R).
func IsRunnable(pid int) bool { return len(threadsInState(pid, 'R')) > 0 }

// threadsInState returns the IDs of the threads of a process that are in the given state.
func threadsInState(pid int, state byte) []int {
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/[0-9]*/stat", pid))
	if err != nil {
		return nil
	}
	var all []int
	for _, t := range tasks {
		b, err := os.ReadFile(t)
		if err != nil {
			continue // the thread has exited
		}
		// The thread name in parentheses may contain any character.
		if end := bytes.LastIndexByte(b, ')'); end < 0 || len(b) < end+3 || b[end+2] != state {
			continue
		}
		if tid, err := strconv.Atoi(filepath.Base(filepath.Dir(t))); err == nil {
			all = append(all, tid)
		}
	}
	return all
}
