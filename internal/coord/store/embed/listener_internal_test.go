package embed

import (
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestTemporaryListener_FreesPortWhileChildHasDescriptor(t *testing.T) {
	// A fixed port, as in a cluster: unlike a port that the kernel has chosen, it stays bound after a shutdown.
	at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 63, byte(os.Getpid() >> 8), byte(os.Getpid())}), 7480)
	l, err := listenTemporarily(at)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}

	next, err := net.Listen("tcp", at.String())
	if err != nil {
		t.Fatalf("etcd could not listen: %v", err)
	}
	next.Close()
}
