package fence

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// lab is the test network: a database host, another node of the cluster, and a client host. Each is
// an anonymous network namespace that disappears with the test.
//
//	peer 10.77.1.2 ── 10.77.1.1 host 10.77.2.1 ── 10.77.2.3 client
//	                  VIPs 10.77.9.9, fd77:9::9
type lab struct {
	host, peer, client *namespace
}

const (
	dbPort    = 3306 // its listener is [::], so IPv4 clients are v4-mapped
	adminPort = 3307 // its listener is 0.0.0.0
)

var (
	own4, own6   = netip.MustParseAddr("10.77.1.1"), netip.MustParseAddr("fd77:1::1")
	peer4, peer6 = netip.MustParseAddr("10.77.1.2"), netip.MustParseAddr("fd77:1::2")
	vip4, vip6   = netip.MustParseAddr("10.77.9.9"), netip.MustParseAddr("fd77:9::9")
	client4      = netip.MustParseAddr("10.77.2.3")
	loopback4    = netip.MustParseAddr("127.0.0.1")
	loopback6    = netip.MustParseAddr("::1")
)

// testTimeout is how long a test waits for an expected event.
const testTimeout = 20 * time.Second

func testScope() TrafficScope {
	return TrafficScope{
		Ports:          []uint16{dbPort, adminPort},
		LocalNodeAddrs: []netip.Addr{own4, own6},
		Peers:          map[cluster.NodeName][]netip.Addr{"db2": {peer4, peer6}},
	}
}

func testConfig() GateConfig { return GateConfig{Cluster: "bfe-test", TrafficScope: testScope()} }

// namespace is a network namespace.
type namespace struct {
	t  testing.TB
	ns netns.NsHandle
}

func requireRoot(t testing.TB) {
	t.Helper()
	testsuite.RequireRoot(t)
}

func newNamespace(t testing.TB) *namespace {
	t.Helper()
	requireRoot(t)
	s := &namespace{t: t}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		ns, err := netns.New()
		s.ns = ns
		done <- err
	}()

	if err := <-done; err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "needs permission to create network namespaces: %v", err)
	}
	t.Cleanup(func() { s.ns.Close() })
	s.mustRun(func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return netlink.LinkSetUp(lo)
	})
	return s
}

// run calls f on a thread in the namespace.
func (s *namespace) run(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		if err := netns.Set(s.ns); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}

// mustRun is like run, but fails the test on error.
func (s *namespace) mustRun(f func() error) {
	s.t.Helper()
	if err := s.run(f); err != nil {
		s.t.Fatal(err)
	}
}

func newLab(t testing.TB) *lab {
	t.Helper()
	l := &lab{host: newNamespace(t), peer: newNamespace(t), client: newNamespace(t)}
	l.connectToHost(l.peer, "1", "2")
	l.connectToHost(l.client, "2", "3")
	l.host.mustRun(func() error { return addAddrs("lo", vip4.String()+"/32", vip6.String()+"/128") })
	return l
}

// connectToHost connects a namespace to the host over the network 10.77.net.0/24.
func (l *lab) connectToHost(other *namespace, net, last string) {
	l.host.t.Helper()
	l.host.mustRun(func() error {
		veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "h" + net}, PeerName: "eth0",
			PeerNamespace: netlink.NsFd(int(other.ns))}
		if err := netlink.LinkAdd(veth); err != nil {
			return err
		}
		return addAddrs("h"+net, "10.77."+net+".1/24", "fd77:"+net+"::1/64")
	})

	other.mustRun(func() error {
		if err := addAddrs("eth0", "10.77."+net+"."+last+"/24", "fd77:"+net+"::"+last+"/64"); err != nil {
			return err
		}
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		for dst, gw := range map[string]string{"10.77.0.0/16": "10.77." + net + ".1", "fd77::/16": "fd77:" + net + "::1"} {
			to, err := netlink.ParseIPNet(dst)
			if err != nil {
				return err
			}
			if err := netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: to, Gw: parseIP(gw)}); err != nil {
				return fmt.Errorf("route to %s: %w", dst, err)
			}
		}
		return nil
	})
}

func parseIP(s string) net.IP { return net.ParseIP(s) }

func addAddrs(ifname string, addrs ...string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	for _, a := range addrs {
		addr, err := netlink.ParseAddr(a)
		if err != nil {
			return err
		}
		addr.Flags = syscall.IFA_F_NODAD
		if err := netlink.AddrAdd(link, addr); err != nil {
			return fmt.Errorf("add %s to %s: %w", a, ifname, err)
		}
	}
	return nil
}

// runCommand runs a command in the namespace and returns its output.
func (s *namespace) runCommand(args ...string) string {
	s.t.Helper()
	if _, err := exec.LookPath(args[0]); err != nil {
		s.t.Skipf("NOT TESTED: needs %s", args[0])
	}
	var out []byte
	if err := s.run(func() (err error) {
		out, err = exec.Command(args[0],
			args[1:]...).CombinedOutput()
		return err
	}); err != nil {
		s.t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// echoServer echoes each line. It stands in for a database server.
type echoServer struct {
	accepted chan net.Conn // connections on which the client has sent "hold"
}

// startEchoServer listens like a database server: on [::] for dbPort, and on 0.0.0.0 for adminPort.
func startEchoServer(s *namespace) *echoServer {
	s.t.Helper()
	srv := &echoServer{accepted: make(chan net.Conn, 16)}
	for network, port := range map[string]int{"tcp": dbPort, "tcp4": adminPort} {
		var ln net.Listener
		s.mustRun(func() (err error) {
			lc := net.ListenConfig{KeepAlive: -1}
			ln, err = lc.Listen(context.Background(), network, fmt.Sprintf(":%d", port))
			return err
		})
		s.t.Cleanup(func() { ln.Close() })
		go srv.accept(s.t, ln)
	}
	return srv
}

func (srv *echoServer) accept(t testing.TB, ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		t.Cleanup(func() { c.Close() })
		go srv.handleConn(c)
	}
}

func (srv *echoServer) handleConn(c net.Conn) {
	r := bufio.NewReader(c)
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			c.Close()
			return
		}
		if line == "hold\n" {
			srv.accepted <- c // the test sends the response and closes the connection
			return
		}
		if _, err := io.WriteString(c, line); err != nil {
			c.Close()
			return
		}
	}
}

func (s *namespace) tryDial(to netip.Addr, port int) (net.Conn, error) {
	var c net.Conn
	err := s.run(func() (err error) {
		// Disable keepalive, because a probe would cause the reset that the test expects from the
		// code.
		d := net.Dialer{Timeout: testTimeout, KeepAlive: -1}
		c, err = d.Dial("tcp", netip.AddrPortFrom(to, uint16(port)).String())
		return err
	})
	return c, err
}

// dial connects and exchanges one line, which ensures that the server has accepted the connection.
func (s *namespace) dial(to netip.Addr, port int) net.Conn {
	s.t.Helper()
	c, err := s.tryDial(to, port)
	if err != nil {
		s.t.Fatalf("connect to %v port %d: %v", to, port, err)
	}
	s.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(testTimeout))
	if err := echo(c); err != nil {
		s.t.Fatalf("talk to %v port %d: %v", to, port, err)
	}
	return c
}

func echo(c net.Conn) error {
	if _, err := io.WriteString(c, "hello\n"); err != nil {
		return err
	}
	got := make([]byte, 6)
	_, err := io.ReadFull(c, got)
	return err
}

// wantRefused fails unless a new connection is reset in response to its first SYN, without a
// retransmission. It retries, because on a busy machine the address resolution for the first SYN
// can take longer than the retransmission timeout.
func (s *namespace) wantRefused(to netip.Addr, port int) {
	s.t.Helper()
	var n int
	for range 5 {
		before := s.synRetransmissions()
		c, err := s.tryDial(to, port)
		if err == nil {
			c.Close()
			s.t.Fatalf("connect to %v port %d worked, want it refused", to, port)
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Fatalf("connect to %v port %d: %v, want it refused", to, port, err)
		}
		if n = s.synRetransmissions() - before; n == 0 {
			return
		}
	}

	s.t.Fatalf("connect to %v port %d was refused after %d SYN retransmissions, want none", to, port, n)
}

// synRetransmissions reads TcpExt TCPSynRetrans of the namespace.
func (s *namespace) synRetransmissions() (n int) {
	s.t.Helper()
	s.mustRun(func() error {
		b, err := os.ReadFile("/proc/thread-self/net/netstat")
		if err != nil {
			return err
		}
		lines := strings.Split(string(b), "\n")
		for i, name := range strings.Fields(lines[0]) {
			if name == "TCPSynRetrans" {
				_, err := fmt.Sscan(strings.Fields(lines[1])[i], &n)
				return err
			}
		}
		return errors.New("no TCPSynRetrans in /proc/net/netstat")
	})
	return n
}

// wantReset fails unless the connection is reset without receiving any data.
func wantReset(t testing.TB, c net.Conn) {
	t.Helper()
	c.SetDeadline(time.Now().Add(testTimeout))
	b := make([]byte, 64)
	n, err := c.Read(b)
	if n != 0 {
		t.Fatalf("read %q, want a reset and no byte", b[:n])
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("read: %v, want a reset", err)
	}
}

func openGate(s *namespace, cfg GateConfig) *Gate {
	s.t.Helper()
	g, err := tryOpenGate(s, cfg)
	if err != nil {
		if errors.Is(err, ErrUnavailable) {
			s.t.Skipf("NOT TESTED: %v", err)
		}
		s.t.Fatal(err)
	}
	s.t.Cleanup(g.Detach)
	return g
}

func tryOpenGate(s *namespace, cfg GateConfig) (g *Gate, err error) {
	err = s.run(func() (err error) { g, err = Open(context.Background(), cfg, testLog(s.t)); return err })
	return g, err
}

func testLog(t testing.TB) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo}))
}

func gateMode(t testing.TB, g *Gate) Mode {
	t.Helper()
	st, err := g.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return st.Mode
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
