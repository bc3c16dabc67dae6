package lab

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/disk"
)

// diskSize is what a disk of a data node holds.
const diskSize = 1 << 30

// buildDisks gives every data node a disk, if the lab has them. What is mounted below here, or taken
// away, has to reach processes that run already: each of the lab's has a mount
// namespace of its own (`ip netns exec`), which follows shared mounts only.
func (d *Data) buildDisks(ctx context.Context) error {
	if !d.Disks {
		return nil
	}
	base := d.path("disks")
	if err := os.MkdirAll(base, 0o750); err != nil {
		return fmt.Errorf("make the directory of the disks: %w", err)
	}
	for _, m := range []struct {
		source string
		flags  uintptr
	}{{base, unix.MS_BIND}, {"", unix.MS_PRIVATE}, {"", unix.MS_SHARED}} {
		if err := unix.Mount(m.source, base, "", m.flags, ""); err != nil {
			return fmt.Errorf("share what is mounted below %s: %w", base, err)
		}
	}
	return Each(d.DataNodes(), func(n string) error {
		return InTurn(
			func() error { return os.MkdirAll(d.disk(n).At, 0o750) },
			func() error { return d.disk(n).Make(ctx, diskSize) },
			func() error { return d.disk(n).Mount(ctx) },
		)
	})
}

// unmountDisk waits until nothing of a node's disk is open any more, and takes it off.
func (d *Data) unmountDisk(ctx context.Context, node string) error {
	return Until(ctx, "nobody uses the disk of "+node, func(context.Context) error { return d.disk(node).Unmount() })
}

// removeDisks takes all disks away. No process of the lab is left by then.
func (d *Data) removeDisks(ctx context.Context) error {
	for _, n := range d.DataNodes() {
		if err := d.unmountDisk(ctx, n); err != nil {
			return err
		}
	}
	return disk.Disk{At: d.path("disks")}.Unmount()
}

// thawDisks ends every stall: a process that waits for a stalled disk cannot be
// killed.
func (d *Data) thawDisks() error {
	return Each(d.DataNodes(), func(n string) error { return d.disk(n).GoOn() })
}

// repairDisk checks a broken disk and starts the server on it again.
func (d *Data) repairDisk(ctx context.Context, node string) error {
	if err := d.locked(node, func() error { // its agent must not start the server meanwhile
		return InTurn(
			func() error { return d.kill(ctx, serverName(node)) },
			func() error { return d.unmountDisk(ctx, node) },
			func() error { return d.disk(node).Repair(ctx) },
			func() error { return d.disk(node).Mount(ctx) },
		)
	}); err != nil {
		return err
	}
	return d.servers.Start(ctx, node)
}
