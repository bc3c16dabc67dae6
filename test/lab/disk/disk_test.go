package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A mounted disk that a test can write to.
func mounted(t *testing.T) Disk {
	t.Helper()
	if err := Check(); err != nil {
		t.Skipf("SKIPPED: %v", err)
	}
	d := Disk{Image: filepath.Join(t.TempDir(), "disk.img"), At: t.TempDir()}
	if err := d.Make(t.Context(), 64<<20); err != nil {
		t.Fatal(err)
	}
	if err := d.Mount(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(d.GoOn(), d.Unmount()); err != nil {
			t.Error(err)
		}
	})
	return d
}

func write(d Disk, size int) error {
	return os.WriteFile(filepath.Join(d.At, "file"), make([]byte, size), 0o600)
}

func TestAFullDiskTakesNothingUntilItIsFreed(t *testing.T) {
	d := mounted(t)
	if err := d.Fill(); err != nil {
		t.Fatal(err)
	}
	if err := write(d, 1<<20); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a write to a full disk ended with %v", err)
	}
	if err := d.Free(); err != nil {
		t.Fatal(err)
	}
	if err := write(d, 1<<20); err != nil {
		t.Errorf("a write to a disk that was freed: %v", err)
	}
}

func TestABrokenDiskIsReadOnlyUntilItIsRepaired(t *testing.T) {
	d := mounted(t)
	if err := write(d, 1); err != nil {
		t.Fatal(err)
	}
	if err := d.Break(); err != nil {
		t.Fatal(err)
	}
	if err := write(d, 1); !errors.Is(err, unix.EROFS) {
		t.Errorf("a write to a broken disk ended with %v", err)
	}
	if err := errors.Join(d.Unmount(), d.Repair(t.Context()), d.Mount(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := write(d, 1); err != nil {
		t.Errorf("a write to a disk that was repaired: %v", err)
	}
}

func TestWritesToAStalledDiskWait(t *testing.T) {
	d := mounted(t)
	if err := d.Stall(); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- write(d, 1) }()
	select {
	case err := <-written:
		t.Errorf("a write to a stalled disk ended with %v", err)
		return
	case <-time.After(100 * time.Millisecond):
	}

	if err := d.GoOn(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Errorf("a write that waited: %v", err)
	}
}

func TestWhatIsNotThereIsNoError(t *testing.T) {
	d := Disk{Image: filepath.Join(t.TempDir(), "none.img"), At: filepath.Join(t.TempDir(), "none")}
	if err := errors.Join(d.GoOn(), d.Free(), d.Unmount()); err != nil {
		t.Error(err)
	}
}

// Whatever harms a disk asks first which device it is. This only asks: should the answer be
// wrong, nothing is harmed here.
func TestADirectoryIsNoDisk(t *testing.T) {
	if device, err := (Disk{At: t.TempDir()}).device(); err == nil ||
		!strings.Contains(err.Error(), "no disk is mounted") {
		t.Errorf("it is on %q, %v", device, err)
	}
	d := mounted(t)
	if device, err := d.device(); err != nil || !strings.HasPrefix(device, "loop") {
		t.Errorf("a disk is on %q, %v", device, err)
	}
}
