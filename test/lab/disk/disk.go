// Package disk provides ext4 file systems on loop devices for test hosts that share one machine.
// Tests can fill, stall and break these disks without affecting anything else.
package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/process"
)

// CheckRequirements returns an error if this machine cannot create and mount loop disks.
func CheckRequirements() error {
	if os.Geteuid() != 0 {
		return errors.New("dedicated disks must be mounted: run this command as root")
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return fmt.Errorf("dedicated disks require loop devices: %w", err)
	}
	for _, p := range []string{"mkfs.ext4", "e2fsck", "mount", "umount"} {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("program %s not found: install the packages e2fsprogs and mount", p)
		}
	}
	return nil
}

// A Disk is a file system image and its mount point. The image is a sparse file, so it uses space
// only for the data written to it.
type Disk struct {
	Image      string // path of the image file
	MountPoint string // directory where the image is mounted
}

// Create creates an empty disk of the given size in bytes.
func (d Disk) Create(ctx context.Context, size int64) error {
	image, err := os.Create(d.Image)
	if err != nil {
		return fmt.Errorf("create disk %s: %w", d.Image, err)
	}
	if err := errors.Join(image.Truncate(size), image.Close()); err != nil {
		return fmt.Errorf("create disk %s: %w", d.Image, err)
	}
	// Reserve no blocks for root, because the lab's servers run as root.
	return process.Run(ctx, "mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", d.Image)
}

// Mount mounts the disk with errors=remount-ro, as on most real hosts. It first recreates the mount
// point, which removes the copies of an earlier mount from other mount namespaces. With such a copy,
// the kernel would mount the stopped file system again instead of recovering it.
func (d Disk) Mount(ctx context.Context) error {
	if err := errors.Join(os.Remove(d.MountPoint), os.Mkdir(d.MountPoint, 0o750)); err != nil {
		return fmt.Errorf("recreate the mount point: %w", err)
	}
	return process.Run(ctx, "mount", "-t", "ext4", "-o", "loop,noatime,errors=remount-ro", d.Image, d.MountPoint)
}

// Unmount unmounts the disk. It fails with EBUSY while a file on the disk is open. It returns nil
// if the disk is not mounted.
func (d Disk) Unmount() error {
	err := unix.Unmount(d.MountPoint, unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// FIFREEZE and FITHAW of linux/fs.h.
const (
	ioctlFreeze = 0xC0045877
	ioctlThaw   = 0xC0045878
)

// Stall blocks all writes to the disk, as fsfreeze(8) does. See ioctl_fs(2).
func (d Disk) Stall() error {
	if _, err := d.device(); err != nil {
		return err
	}
	return d.ioctl(ioctlFreeze, 0)
}

// Resume ends a stall. It returns nil if the disk is not stalled or does not exist.
func (d Disk) Resume() error {
	err := d.ioctl(ioctlThaw, 0)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// DropUnsynced stops the file system without writing its cache or its journal, as a power loss does.
// The disk is usable again after Unmount and Mount.
func (d Disk) DropUnsynced() error {
	if _, err := d.device(); err != nil {
		return err
	}
	return ShutDownFilesystem(d.MountPoint)
}

// ShutDownFilesystem is like DropUnsynced, but does not check that a test disk is mounted at dir.
func ShutDownFilesystem(dir string) error {
	const ioctlShutdown, noLogFlush = 0x8004587D, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	return Disk{MountPoint: dir}.ioctl(ioctlShutdown, noLogFlush)
}

// Sync writes all cached data to the disk.
func (d Disk) Sync() error { return d.withDescriptor("sync", unix.Syncfs) }

func (d Disk) ioctl(request uint, value int) error {
	return d.withDescriptor("freeze, thaw or stop", func(fd int) error { return unix.IoctlSetPointerInt(fd, request, value) })
}

func (d Disk) withDescriptor(operation string, do func(fd int) error) error {
	dir, err := os.Open(d.MountPoint)
	if err != nil {
		return fmt.Errorf("open the disk at %s: %w", d.MountPoint, err)
	}
	defer dir.Close()
	if err := do(int(dir.Fd())); err != nil {
		return fmt.Errorf("%s the disk at %s: %w", operation, d.MountPoint, err)
	}
	return nil
}

func (d Disk) fillerFile() string { return filepath.Join(d.MountPoint, "filler") }

// Fill allocates all free blocks of the disk.
func (d Disk) Fill() error {
	if _, err := d.device(); err != nil {
		return err
	}
	f, err := os.OpenFile(d.fillerFile(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill the disk at %s: %w", d.MountPoint, err)
	}
	defer f.Close()
	at := int64(0)
	for piece := int64(1 << 30); piece >= 1024; {
		switch err := unix.Fallocate(int(f.Fd()), 0, at, piece); {
		case err == nil:
			at += piece
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case errors.Is(err, unix.EINTR):
		default:
			return fmt.Errorf("fill the disk at %s: %w", d.MountPoint, err)
		}
	}
	return nil
}

// FreeSpace releases the space that Fill allocated. It returns nil if the disk was not filled.
func (d Disk) FreeSpace() error {
	if err := os.Remove(d.fillerFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("free space on the disk at %s: %w", d.MountPoint, err)
	}
	return nil
}

// InjectError triggers a file system error, after which the kernel remounts the disk read-only. It
// first flushes the disk and blocks new writes. Otherwise, servers that do not fsync would lose
// data as in a power failure.
func (d Disk) InjectError() error {
	device, err := d.device()
	if err != nil {
		return err
	}
	if err := d.Stall(); err != nil {
		return err
	}
	if !canThawBrokenDisk() {
		if err := d.Resume(); err != nil {
			return err
		}
	}
	if err := os.WriteFile("/sys/fs/ext4/"+device+"/trigger_fs_error", []byte("baton lab"), 0o200); err != nil {
		return errors.Join(fmt.Errorf("inject an error on the disk at %s: %w", d.MountPoint, err), d.Resume())
	}
	return d.Resume()
}

// canThawBrokenDisk reports whether Resume works after a file system error. On Linux 5.10, writes to
// a disk that became read-only during a stall block forever.
func canThawBrokenDisk() bool {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return false
	}
	var major int
	_, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.", &major)
	return err == nil && major >= 6
}

// device returns the loop device of the disk, such as loop3. It returns an error if the disk is not
// mounted, because a fault would then affect the machine's own disk.
func (d Disk) device() (string, error) {
	var st, above unix.Stat_t
	if err := errors.Join(unix.Stat(d.MountPoint, &st), unix.Stat(filepath.Dir(d.MountPoint), &above)); err != nil {
		return "", fmt.Errorf("stat the disk at %s: %w", d.MountPoint, err)
	}
	const loopMajor = 7 // see Documentation/admin-guide/devices.txt in the Linux source
	if unix.Major(st.Dev) != loopMajor || st.Dev == above.Dev {
		return "", fmt.Errorf("no disk is mounted at %s", d.MountPoint)
	}
	return fmt.Sprintf("loop%d", unix.Minor(st.Dev)), nil
}

// Repair runs e2fsck on a broken disk, as an administrator would. The disk must not be mounted.
func (d Disk) Repair(ctx context.Context) error {
	// Exit status 1: errors were found and corrected, e2fsck(8).
	var status *exec.ExitError
	if out, err := exec.CommandContext(ctx, "e2fsck", "-f", "-y", d.Image).CombinedOutput(); err != nil &&
		!(errors.As(err, &status) && status.ExitCode() == 1) {
		return fmt.Errorf("check the disk %s: %w: %s", d.Image, err, bytes.TrimSpace(out))
	}
	return nil
}
