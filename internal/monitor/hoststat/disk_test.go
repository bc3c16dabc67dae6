package hoststat

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestReadDisk_ReturnsSizeAndFreeSpace(t *testing.T) {
	dir := t.TempDir()
	d, err := ReadDisk(dir)
	if err != nil {
		t.Fatal(err)
	}
	if d.Dir != dir || d.Size == 0 || d.ReadOnly {
		t.Errorf("writable directory %s: got %+v", dir, d)
	}
	if d, err := ReadDisk("/proc/self/nowhere"); err == nil {
		t.Errorf("missing directory: got %+v, want an error", d)
	}
}

func TestIsReadOnlyFileSystem_ChecksSuperblockOptions(t *testing.T) {
	for name, tt := range map[string]struct {
		line string
		want bool
	}{
		"writable": {"36 35 7:3 / /data rw,noatime shared:1 - ext4 /dev/loop3 rw,errors=remount-ro",
			false},
		"read-only after an error, older kernel": {"36 35 7:3 / /data rw,noatime shared:1 - ext4 /dev/loop3 ro,errors=remount-ro",
			true},
		"read-only after an error, Linux 6.x": {"36 35 7:3 / /data rw,noatime shared:1 - ext4 /dev/loop3 rw,emergency_ro,errors=remount-ro", true},
		"shut down":                           {"36 35 7:3 / /data rw - ext4 /dev/loop3 rw,shutdown", true},
		"another device":                      {"36 35 7:4 / /data rw - ext4 /dev/loop4 ro", false},
		"without optional fields":             {"36 35 7:3 / /data rw - xfs /dev/loop3 ro", true},
		"only the mount is read-only":         {"36 35 7:3 / /data ro - xfs /dev/loop3 rw", false},
	} {
		if got := isReadOnlyFileSystem([]byte("1 2 0:1 / / rw - proc proc ro\n"+tt.line+"\n"), 7, 3); got != tt.want {
			t.Errorf("%s: %t, want %t", name, got, tt.want)
		}
	}
}

func TestBlockedThreads_ReturnsNoneForMissingProcess(t *testing.T) {
	if w := BlockedThreads(1 << 30); w != nil {
		t.Errorf("a process that does not exist has waiting threads: %v", w)
	}
}

func TestIsRunnable_DetectsRunningProcess(t *testing.T) {
	if !IsRunnable(os.Getpid()) {
		t.Error("the running test process is not reported as runnable")
	}
	sleeps := exec.Command("sleep", "1000")
	if err := sleeps.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sleeps.Process.Kill(); _ = sleeps.Wait() }()
	for IsRunnable(sleeps.Process.Pid) { // wait until it sleeps
		time.Sleep(time.Millisecond)
	}
}

func TestDiskStats_ParsesCountersAndComputesAverageLatency(t *testing.T) {
	const stats = " 254       0 vda 10 0 80 30 20 0 160 70 2 55 107 0 0 0 0 5 40\n   7       3 loop3 1 0 8 4 2 0 16 6 0 5 10\n"
	got, err := parseDiskStats([]byte(stats), 254, 0)
	if want := (DiskStats{Requests: 35, TotalTime: 140 * time.Millisecond, InFlight: 2, BytesWritten: 160 * 512}); err != nil || got != want {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	got, err = parseDiskStats([]byte(stats), 7, 3)
	if want := (DiskStats{Requests: 3, TotalTime: 10 * time.Millisecond, BytesWritten: 16 * 512}); err != nil || got != want {
		t.Errorf("kernel without flush counters: got %+v, %v; want %+v", got, err, want)
	}
	if got, err := parseDiskStats([]byte(stats), 7, 4); !errors.Is(err, ErrNoDisk) {
		t.Errorf("missing disk: got %+v, %v", got, err)
	}
	if got, err := parseDiskStats([]byte("7 3 loop3 1 0 8 4 two 0 16 6 0 5 10"), 7, 3); err == nil {
		t.Errorf("non-numeric counter: got %+v, want an error", got)
	}
	if got := mountSource([]byte("36 35 0:41 / /data rw - btrfs /dev/vdb rw\n"), 0, 41); got != "/dev/vdb" {
		t.Errorf("mount source of an anonymous device: got %q", got)
	}
	before := DiskStats{Requests: 10, TotalTime: time.Second, InFlight: 1}
	for name, tt := range map[string]struct {
		now  DiskStats
		want time.Duration
	}{
		"on average":                            {DiskStats{Requests: 14, TotalTime: 2 * time.Second}, 250 * time.Millisecond},
		"requests in flight but none completed": {DiskStats{Requests: 10, TotalTime: time.Second, InFlight: 9}, 5 * time.Second},
		"idle disk":                             {DiskStats{Requests: 10, TotalTime: time.Second}, 0},
		"counters were reset":                   {DiskStats{Requests: 3, TotalTime: time.Millisecond}, 0},
		"recently queued requests": {DiskStats{Requests: 12, TotalTime: 1010 * time.Millisecond, InFlight: 4},
			5 * time.Millisecond},
		"no request completed and none in flight": {DiskStats{Requests: 10, TotalTime: time.Second, InFlight: 0}, 0},
	} {
		if got := tt.now.AverageLatency(before, 5*time.Second); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestReadDiskStats_ReturnsCountersOfLocalDisk(t *testing.T) {
	d, err := ReadDiskStats(t.TempDir())
	if errors.Is(err, ErrNoDisk) {
		t.Skipf("NOT TESTED: the temporary directory is not on a local disk: %v", err)
	}
	if err != nil || d.Requests == 0 {
		t.Errorf("%+v, %v", d, err)
	}
}
