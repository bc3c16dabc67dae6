package proc

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// AwaitRemoval returns once there is nothing at path any more. A server that is shut
// down removes its unix socket first, long before its process ends. It waits in the
// kernel and costs nothing meanwhile.
func AwaitRemoval(ctx context.Context, path string) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("await the removal of %s: %w", path, err)
	}
	events, err := pollable(fd, "inotify")
	if err != nil {
		return fmt.Errorf("await the removal of %s: %w", path, err)
	}
	defer events.Close()
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(longAgo()) })()

	// An open socket's file is not deleted while it is open: its count of links changes.
	_, err = unix.InotifyAddWatch(fd, path, unix.IN_ATTRIB|unix.IN_DELETE_SELF|unix.IN_MOVE_SELF)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("await the removal of %s: %w", path, err)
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
