package drill

import (
	"net"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestTheKernelEndsACut: the host is cut off, and reached again although nobody mends it.
func TestTheKernelEndsACut(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	runtime.LockOSThread() // and never unlocked: the thread stays in a network of its own
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	for _, words := range [][]string{{"link", "set", "lo", "up"}, {"link", "add", "out0", "type", "veth", "peer", "name", "out1"},
		{"addr", "add", "10.77.9.1/24", "dev", "out0"}, {"link", "set", "out0", "up"}, {"link", "set", "out1", "up"}} {
		if out, err := exec.Command("ip", words...).CombinedOutput(); err != nil {
			t.Fatalf("ip %v: %v: %s", words, err, out)
		}
	}

	sends := func(to string) bool {
		c, err := net.Dial("udp", to)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Write([]byte("x")) // the kernel refuses what a rule drops on its way out
		return err == nil
	}
	const outside, here = "10.77.9.2:9", "127.0.0.1:9"
	if !sends(outside) {
		t.Fatal("nothing leaves the host before it is cut off")
	}
	if err := cutNetwork("shop", time.Hour); err != nil {
		t.Fatal(err)
	}
	if sends(outside) || !sends(here) {
		t.Error("a host that is cut off speaks to itself, and to nobody else")
	}
	if err := mendNetwork("shop"); err != nil || !sends(outside) {
		t.Errorf("it was mended, and is cut off: %v", err)
	}
	if err := mendNetwork("shop"); err != nil {
		t.Errorf("mended twice: %v", err)
	}
	if err := cutNetwork("shop", time.Second); err != nil {
		t.Fatal(err)
	}
	until(t, "the kernel ends it", func() bool { return sends(outside) })
}
