package disk

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// newMountedDisk returns a mounted disk that the test can write to.
func newMountedDisk(t *testing.T) Disk {
	t.Helper()
	testsuite.RequireRoot(t)
	if err := CheckRequirements(); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "%v", err)
	}
	d := Disk{Image: filepath.Join(t.TempDir(), "disk.img"), MountPoint: t.TempDir()}
	if err := d.Create(t.Context(), 64<<20); err != nil {
		t.Fatal(err)
	}
	if err := d.Mount(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(d.Resume(), d.Unmount()); err != nil {
			t.Error(err)
		}
	})
	return d
}

func writeTestFile(d Disk, size int) error {
	return os.WriteFile(filepath.Join(d.MountPoint, "file"), make([]byte, size), 0o600)
}

func TestFillDisk_WritesFailUntilSpaceIsFreed(t *testing.T) {
	d := newMountedDisk(t)
	if err := d.Fill(); err != nil {
		t.Fatal(err)
	}
	if err := writeTestFile(d, 1<<20); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("write to a full disk returned %v, want ENOSPC", err)
	}
	if err := d.FreeSpace(); err != nil {
		t.Fatal(err)
	}
	if err := writeTestFile(d, 1<<20); err != nil {
		t.Errorf("write failed after freeing space: %v", err)
	}
}

func TestInjectError_MakesDiskReadOnlyUntilRepaired(t *testing.T) {
	d := newMountedDisk(t)
	if err := writeTestFile(d, 1); err != nil {
		t.Fatal(err)
	}
	if err := d.InjectError(); err != nil {
		t.Fatal(err)
	}
	if err := writeTestFile(d, 1); !errors.Is(err, unix.EROFS) {
		t.Errorf("write to a broken disk returned %v, want EROFS", err)
	}
	if err := errors.Join(d.Unmount(), d.Repair(t.Context()), d.Mount(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := writeTestFile(d, 1); err != nil {
		t.Errorf("write failed after the repair: %v", err)
	}
}

func TestStallDisk_BlocksWrites(t *testing.T) {
	d := newMountedDisk(t)
	if err := d.Stall(); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- writeTestFile(d, 1) }()
	select {
	case err := <-written:
		t.Errorf("write to a stalled disk returned %v instead of blocking", err)
		return
	case <-time.After(100 * time.Millisecond):
	}

	if err := d.Resume(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Errorf("the blocked write failed after Resume: %v", err)
	}
}

func TestCleanup_IgnoresMissingDisk(t *testing.T) {
	d := Disk{Image: filepath.Join(t.TempDir(), "none.img"), MountPoint: filepath.Join(t.TempDir(), "none")}
	if err := errors.Join(d.Resume(), d.FreeSpace(), d.Unmount()); err != nil {
		t.Error(err)
	}
}

// Every destructive operation calls device first. This test calls only device, so a wrong result
// cannot damage the machine's own disk.
func TestDeviceLookup_RejectsPlainDirectory(t *testing.T) {
	if device, err := (Disk{MountPoint: t.TempDir()}).device(); err == nil ||
		!strings.Contains(err.Error(), "no disk is mounted") {
		t.Errorf("device of a plain directory = %q, %v; want an error", device, err)
	}
	d := newMountedDisk(t)
	if device, err := d.device(); err != nil || !strings.HasPrefix(device, "loop") {
		t.Errorf("device of a mounted disk = %q, %v; want a loop device", device, err)
	}
}

func TestDropUnsynced_KeepsOnlySyncedData(t *testing.T) {
	d := newMountedDisk(t)
	// A container that starts meanwhile gets a private copy of the mount.
	container := exec.Command("sleep", "infinity")
	container.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = container.Process.Kill(), container.Wait() })
	unsynced := filepath.Join(d.MountPoint, "unsynced")
	if err := errors.Join(writeTestFile(d, 100), d.Sync(), os.WriteFile(unsynced, []byte("text"), 0o600),
		d.DropUnsynced(), d.Unmount(), d.Mount(t.Context())); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(d.MountPoint, "file")); len(b) != 100 {
		t.Errorf("the synced file has %d bytes, want 100; error: %v", len(b), err)
	}
	if b, _ := os.ReadFile(unsynced); string(b) == "text" {
		t.Error("the data that was not synced has survived")
	}
}
