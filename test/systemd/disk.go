package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab"
)

// EXT4_IOC_SHUTDOWN, with the flag that not even the journal is written out any more:
// what a power loss is to a file system.
const (
	ioctlShutdown = 0x8004587D
	noLogFlush    = 2
)

// shutDisk has a file system lose what was not synced.
func shutDisk(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := unix.IoctlSetPointerInt(int(d.Fd()), ioctlShutdown, noLogFlush); err != nil {
		return fmt.Errorf("shut the file system of %s: %w", dir, err)
	}
	return nil
}

// unused says which loop device still has the image. A file system lives on for a moment
// after its last process, and a second one on the same disk would ruin it.
func unused(image string) error {
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return err
	}
	for _, f := range files {
		if b, err := os.ReadFile(f); err == nil && strings.TrimSpace(string(b)) == image {
			return fmt.Errorf("%s has it", f)
		}
	}
	return nil
}

// group is the name of a host's control group.
func (h *Hosts) group(host string) string { return "baton-" + h.Name + "-" + host }

// removeGroup removes a host's control group, in which nothing runs any more.
func (h *Hosts) removeGroup(ctx context.Context, host string) error {
	root, err := os.MkdirTemp("", "baton-cgroup")
	if err != nil {
		return fmt.Errorf("remove the control group of %s: %w", host, err)
	}
	defer os.Remove(root)
	if err := unix.Mount("none", root, "cgroup2", 0, ""); err != nil {
		return fmt.Errorf("remove the control group of %s: %w", host, err)
	}
	defer unix.Unmount(root, unix.MNT_DETACH) //nolint:errcheck // nothing is lost with it
	return lab.WaitUntil(ctx, "the control group of "+host+" is empty", func(context.Context) error {
		var groups []string
		err := filepath.WalkDir(filepath.Join(root, h.group(host)), func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		for _, g := range slices.Backward(groups) { // those inside first
			err = errors.Join(err, os.Remove(g))
		}
		return err
	})
}
