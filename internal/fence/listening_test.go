package fence

import (
	"net"
	"net/netip"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIsListening_DetectsListeningTCPPort(t *testing.T) {
	l := newLab(t)
	listens := func(port uint16) (yes bool) {
		t.Helper()
		l.host.mustRun(func() (err error) { yes, err = IsListening(t.Context(), []uint16{port}); return err })
		return yes
	}

	if listens(dbPort) {
		t.Error("IsListening is true before the server has started")
	}
	startEchoServer(l.host)
	l.client.dial(vip4, dbPort)
	for port, want := range map[uint16]bool{dbPort: true, adminPort: true, dbPort + 1000: false} {
		if got := listens(port); got != want {
			t.Errorf("port %d: %t, want %t", port, got, want)
		}
	}
}

func TestListeningPorts_CountsOnlyListenersReachableByClients(t *testing.T) {
	host := newNamespace(t)
	for i, tt := range []struct {
		network, address, device string
		want4, want6             bool
	}{
		{"tcp4", "0.0.0.0", "", true, false},
		{"tcp", "::", "", true, true},
		{"tcp6", "::", "", false, true},
		{"tcp4", vip4.String(), "", true, false},
		{"tcp6", vip6.String(), "", false, true},
		{"tcp4", "10.77.9.10", "", false, false},
		{"tcp4", "127.0.0.1", "", false, false},
		{"tcp", "::", "lo", false, false},
	} {
		port := uint16(8000 + i)
		options := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) {
				must(t, unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1))
				must(t, unix.BindToDevice(int(fd), tt.device))
			})
		}}
		host.mustRun(func() error {
			l, err := options.Listen(t.Context(), tt.network, netip.AddrPortFrom(netip.MustParseAddr(tt.address), port).String())
			if err != nil {
				return err
			}
			defer l.Close()
			for vip, want := range map[netip.Addr]bool{vip4: tt.want4, vip6: tt.want6} {
				got, err := ListeningPorts(t.Context(), []uint16{port, 9000}, []netip.Addr{vip})
				if err != nil || want && (len(got) != 1 || got[0] != port) || !want && len(got) > 0 {
					t.Errorf("%+v: the ports for %s are %v, %v", tt, vip, got, err)
				}
			}
			return nil
		})
	}
}
