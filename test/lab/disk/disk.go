// Package disk makes disks for hosts that share a machine: ext4 on loop devices, which can be
// filled, stalled and broken without harm to anything else.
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

// Check says what this machine lacks for disks.
func Check() error {
	if os.Geteuid() != 0 {
		return errors.New("disks of the nodes' own are mounted: run it as root")
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return fmt.Errorf("disks of the nodes' own are loop devices: %w", err)
	}
	for _, p := range []string{"mkfs.ext4", "e2fsck", "mount", "umount"} {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("no program %s: install the packages e2fsprogs and mount", p)
		}
	}
	return nil
}

// A Disk is a file that is mounted somewhere, or will be. It takes no more room than what is
// written to it.
type Disk struct {
	Image string // the file
	At    string // the directory
}

// Make makes it, empty, of so many bytes.
func (d Disk) Make(ctx context.Context, size int64) error {
	image, err := os.Create(d.Image)
	if err != nil {
		return fmt.Errorf("make the disk %s: %w", d.Image, err)
	}
	if err := errors.Join(image.Truncate(size), image.Close()); err != nil {
		return fmt.Errorf("make the disk %s: %w", d.Image, err)
	}
	// No block is kept for root, who runs the servers here.
	return process.Run(ctx, "mkfs.ext4", "-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", d.Image)
}

// Mount mounts it as most hosts have theirs: an error makes it read-only.
func (d Disk) Mount(ctx context.Context) error {
	return process.Run(ctx, "mount", "-t", "ext4", "-o", "loop,noatime,errors=remount-ro", d.Image, d.At)
}

// Unmount takes it off. It fails with EBUSY while anything of it is open. One that is not
// mounted is no error.
func (d Disk) Unmount() error {
	err := unix.Unmount(d.At, unix.UMOUNT_NOFOLLOW)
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

// Stall lets every write to it wait: ioctl_fs(2), as fsfreeze(8) does.
func (d Disk) Stall() error {
	if _, err := d.device(); err != nil {
		return err
	}
	return d.control(ioctlFreeze)
}

// GoOn ends that. A disk that is not stalled, or not there, is no error.
func (d Disk) GoOn() error {
	err := d.control(ioctlThaw)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

func (d Disk) control(request uint) error {
	dir, err := os.Open(d.At)
	if err != nil {
		return fmt.Errorf("open the disk at %s: %w", d.At, err)
	}
	defer dir.Close()
	if err := unix.IoctlSetInt(int(dir.Fd()), request, 0); err != nil {
		return fmt.Errorf("stall the disk at %s, or let it go on: %w", d.At, err)
	}
	return nil
}

func (d Disk) filler() string { return filepath.Join(d.At, "filler") }

// Fill leaves no block free.
func (d Disk) Fill() error {
	if _, err := d.device(); err != nil {
		return err
	}
	f, err := os.OpenFile(d.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill the disk at %s: %w", d.At, err)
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
			return fmt.Errorf("fill the disk at %s: %w", d.At, err)
		}
	}
	return nil
}

// Free ends that. A disk that was not filled is no error.
func (d Disk) Free() error {
	if err := os.Remove(d.filler()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("free the disk at %s: %w", d.At, err)
	}
	return nil
}

// Break makes the kernel find an error on it, upon which it turns it read-only. Everything is
// written out first, and nothing comes in between: servers that do not sync would have data
// as after a power loss.
func (d Disk) Break() error {
	device, err := d.device()
	if err != nil {
		return err
	}
	if err := d.Stall(); err != nil {
		return err
	}
	if err := os.WriteFile("/sys/fs/ext4/"+device+"/trigger_fs_error", []byte("baton lab"), 0o200); err != nil {
		return errors.Join(fmt.Errorf("break the disk at %s: %w", d.At, err), d.GoOn())
	}
	return d.GoOn()
}

// device is the one that it is on, such as loop3. Where nothing is mounted, the machine's own
// disk would be hit.
func (d Disk) device() (string, error) {
	var st, above unix.Stat_t
	if err := errors.Join(unix.Stat(d.At, &st), unix.Stat(filepath.Dir(d.At), &above)); err != nil {
		return "", fmt.Errorf("look at the disk at %s: %w", d.At, err)
	}
	const loopMajor = 7 // Documentation/admin-guide/devices.txt
	if unix.Major(st.Dev) != loopMajor || st.Dev == above.Dev {
		return "", fmt.Errorf("no disk is mounted at %s", d.At)
	}
	return fmt.Sprintf("loop%d", unix.Minor(st.Dev)), nil
}

// Repair checks a broken one, which is not mounted, as an administrator would.
func (d Disk) Repair(ctx context.Context) error {
	// Exit status 1: errors were found and corrected, e2fsck(8).
	var status *exec.ExitError
	if out, err := exec.CommandContext(ctx, "e2fsck", "-f", "-y", d.Image).CombinedOutput(); err != nil &&
		!(errors.As(err, &status) && status.ExitCode() == 1) {
		return fmt.Errorf("check the disk %s: %w: %s", d.Image, err, bytes.TrimSpace(out))
	}
	return nil
}
