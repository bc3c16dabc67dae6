package fence

import (
	"net"
	"net/netip"
	"testing"
)

func listConnections(l *lab, stage TCPStates, at ...netip.AddrPort) map[Socket]bool {
	l.host.t.Helper()
	seen := map[Socket]bool{}
	l.host.mustRun(func() error {
		c, err := NewConnectionLister(at)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Each(l.host.t.Context(), stage, func(s Socket) { seen[s] = true })
	})
	return seen
}

func TestConnectionLister_FiltersByLocalAddress(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	at := func(a netip.Addr, port uint16) netip.AddrPort { return netip.AddrPortFrom(a, port) }
	four := l.client.dial(vip4, dbPort) // v4-mapped in the kernel
	plain := l.client.dial(vip4, adminPort)
	six := l.client.dial(vip6, dbPort)
	node := l.peer.dial(own4, dbPort)
	local := l.host.dial(vip4, dbPort)
	for name, tt := range map[string]struct {
		at   []netip.AddrPort
		want []net.Conn
	}{
		"one IPv4 address":   {[]netip.AddrPort{at(vip4, dbPort)}, []net.Conn{four, local}},
		"a 0.0.0.0 listener": {[]netip.AddrPort{at(vip4, adminPort)}, []net.Conn{plain}},
		"one IPv6 address":   {[]netip.AddrPort{at(vip6, dbPort)}, []net.Conn{six}},
		"all addresses and all ports": {[]netip.AddrPort{at(vip4, dbPort), at(vip6, dbPort), at(vip4, adminPort),
			at(vip6, adminPort)}, []net.Conn{four, plain, six, local}},
		"the node's own address last": {[]netip.AddrPort{at(vip6, dbPort), at(vip4, adminPort), at(own4, dbPort)},
			[]net.Conn{six, plain, node}},
		"an address without connections": {[]netip.AddrPort{at(own6, dbPort)}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			for _, stage := range []TCPStates{Established, AnyConnected} {
				seen := listConnections(l, stage, tt.at...)
				for _, c := range tt.want {
					if s := serverSide(c); !seen[s] {
						t.Errorf("%v is not among %v", s, seen)
					}
				}
				if len(seen) != len(tt.want) {
					t.Errorf("listed %d, want %d: %v", len(seen), len(tt.want), seen)
				}
			}
		})
	}
}

// A half-closed connection whose client still waits for a response is listed. A connection that the
// server has closed is not.
func TestConnectionLister_ListsHalfClosedConnOfWaitingClient(t *testing.T) {
	l := newLab(t)
	srv := startEchoServer(l.host)
	at := netip.AddrPortFrom(vip4, dbPort)
	half := l.client.dial(vip4, dbPort)
	if _, err := half.Write([]byte("hold\n")); err != nil {
		t.Fatal(err)
	}
	server := <-srv.accepted
	must(t, half.(*net.TCPConn).CloseWrite())
	if _, err := server.Read(make([]byte, 1)); err == nil {
		t.Fatal("the server read data, want EOF")
	}
	if seen := listConnections(l, Established, at); !seen[serverSide(half)] {
		t.Errorf("the half-closed client is not among %v", seen)
	}
	must(t, server.Close())
	if _, err := half.Read(make([]byte, 1)); err == nil {
		t.Fatal("the client read data, want EOF")
	}
	if seen := listConnections(l, Established, at); len(seen) != 0 {
		t.Errorf("listed %v after both sides closed, want nothing", seen)
	}
}

func TestResetConnsOnLocalAddrs_KeepsConnsOnOtherAddresses(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	four, six, node := l.client.dial(vip4, dbPort), l.client.dial(vip6, dbPort), l.peer.dial(own4, dbPort)
	var n int
	l.host.mustRun(func() (err error) {
		n, err = ResetConnsOnLocalAddrs(t.Context(), []netip.AddrPort{netip.AddrPortFrom(vip4, dbPort)})
		return err
	})
	if n != 1 {
		t.Errorf("%d connections were reset, want 1", n)
	}
	wantReset(t, four)
	seen := listConnections(l, AnyConnected, netip.AddrPortFrom(vip6, dbPort), netip.AddrPortFrom(own4, dbPort))
	for _, c := range []net.Conn{six, node} {
		if !seen[serverSide(c)] {
			t.Errorf("unrelated connection %v was also reset", serverSide(c))
		}
	}
}

func TestResetPeerConns_KeepsConnsWithOtherHosts(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	client, node := l.client.dial(own4, dbPort), l.peer.dial(own4, dbPort)
	other := netip.MustParseAddrPort(node.LocalAddr().String()).Addr()
	var n int
	l.host.mustRun(func() (err error) {
		n, err = ResetPeerConns(t.Context(), other, []uint16{dbPort, dbPort + 1})
		return err
	})
	if n != 1 {
		t.Errorf("%d connections were reset, want 1", n)
	}
	wantReset(t, node)
	if seen := listConnections(l, AnyConnected, netip.AddrPortFrom(own4, dbPort)); !seen[serverSide(client)] {
		t.Errorf("unrelated connection %v was also reset", serverSide(client))
	}
}
