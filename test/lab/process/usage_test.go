package process

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test measures its own process, because it controls how much CPU and memory that process uses.
func TestReadUsage_ReflectsCPUAndMemory(t *testing.T) {
	stat, err := readStat(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	self := Process{PID: os.Getpid(), StartTime: stat.start}
	before, err := self.ReadUsage()
	if err != nil {
		t.Fatal(err)
	}

	// Use mmap instead of the heap, which may already have resident pages.
	held, err := unix.Mmap(-1, 0, 64<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := unix.Munmap(held); err != nil {
			t.Error(err)
		}
	}()

	for i := 0; i < len(held); i += 4096 {
		held[i] = 1
	}
	var after Usage
	for deadline := time.Now().Add(30 * time.Second); after.CPU < before.CPU+5*clockTick; {
		if time.Now().After(deadline) {
			t.Fatalf("30 s of work were counted as %s", after.CPU-before.CPU)
		}
		if after, err = self.ReadUsage(); err != nil {
			t.Fatal(err)
		}
	}

	if grown := int64(after.Resident) - int64(before.Resident); grown < int64(len(held))*3/4 {
		t.Errorf("touched %d bytes, but the resident size grew by only %d", len(held), grown)
	}
	if after.Proportional == 0 || after.Proportional > after.Resident || after.Threads == 0 {
		t.Errorf("%+v", after)
	}
	if _, err := (Process{PID: self.PID, StartTime: self.StartTime + 1}).ReadUsage(); err == nil {
		t.Error("ReadUsage succeeded for a different process with the same PID")
	}
}
