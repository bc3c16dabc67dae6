package proc

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// WaitForFileRemoval blocks until path no longer exists. A server that shuts down removes its Unix socket
// long before its process exits. WaitForFileRemoval uses inotify, so waiting costs no CPU time.
func WaitForFileRemoval(ctx context.Context, path string) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("wait for the removal of %s: %w", path, err)
	}
	events, err := newPollableFile(fd, "inotify")
	if err != nil {
		return fmt.Errorf("wait for the removal of %s: %w", path, err)
	}
	defer events.Close()
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(expiredDeadline()) })()

	// Removing a socket that is still open does not delete its inode. It only changes the link
	// count, which IN_ATTRIB reports.
	_, err = unix.InotifyAddWatch(fd, path, unix.IN_ATTRIB|unix.IN_DELETE_SELF|unix.IN_MOVE_SELF)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("wait for the removal of %s: %w", path, err)
	}
	buf := make([]byte, 16*(unix.SizeofInotifyEvent+unix.NAME_MAX+1))
	for {
		if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if _, err := events.Read(buf); err != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}
