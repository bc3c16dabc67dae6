package tickle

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
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab/network"
)

// lab is the test network: two database hosts and a client on a switch, and a client behind a
// router.
//
//	db1 db2 near ── switch ── rt ── far
type lab struct {
	t testing.TB
	network.Network
}

const (
	dbPort      = 3306
	testTimeout = 20 * time.Second
)

func testVIPs() []netip.Addr {
	return []netip.Addr{netip.MustParseAddr("10.77.0.50"), netip.MustParseAddr("fd77::50")}
}

func serviceAddrs() []netip.AddrPort {
	var all []netip.AddrPort
	for _, a := range testVIPs() {
		all = append(all, netip.AddrPortFrom(a, dbPort))
	}
	return all
}

func newLab(t testing.TB, name string) *lab {
	t.Helper()
	testsuite.RequireRoot(t)
	for _, program := range []string{"ip", "nft", "sysctl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NOT TESTED: needs %s", program)
		}
	}

	l := &lab{t: t, Network: network.Network{Prefix: fmt.Sprintf("bt-tickle-%d-%s-", os.Getpid(), name)}}
	t.Cleanup(func() {
		if err := l.Remove(context.Background()); err != nil {
			t.Error(err)
		}
	})

	ctx := t.Context()
	must(t, l.Build(ctx))
	for _, h := range []network.Host{
		{Name: "rt", Number: 1, IsRouter: true}, {Name: "db1", Number: 11}, {Name: "db2", Number: 12},
		{Name: "near", Number: 21}, {Name: "far", Number: 21, Network: 1},
	} {
		must(t, l.AddHost(ctx, h))
	}

	for _, a := range testVIPs() {
		must(t, l.AddAddress(ctx, "db1", a))
	}
	return l
}

// addStrictFirewall gives a host a stateful firewall. It accepts only connections that start with a
// SYN to the database port, and packets that are valid for them.
func (l *lab) addStrictFirewall(host string) {
	l.t.Helper()
	var rules strings.Builder
	rules.WriteString("table inet strict {\n")
	for _, hook := range []string{"forward", "input"} {
		fmt.Fprintf(&rules, "chain %[1]s { type filter hook %[1]s priority 0; policy drop; iif lo accept; meta l4proto { icmp, ipv6-icmp } accept; ct state invalid drop; ct state established,related accept; tcp dport %[2]d tcp flags syn / syn,ack ct state new accept; }\n", hook, dbPort)
	}
	rules.WriteString("}\n")
	cmd := exec.Command("ip", "netns", "exec", l.Namespace(host), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		l.t.Fatalf("nft: %v: %s", err, out)
	}
}

// startEchoServer starts an echo server on a host's database port, in this process.
func (l *lab) startEchoServer(host string) {
	l.t.Helper()
	var listener net.Listener
	must(l.t, l.RunOnHost(host, func() (err error) {
		lc := net.ListenConfig{KeepAlive: -1}
		listener, err = lc.Listen(l.t.Context(), "tcp", fmt.Sprintf(":%d", dbPort))
		return err
	}))
	l.t.Cleanup(func() { listener.Close() })
	go serveEcho(listener)
}

func serveEcho(listener net.Listener) {
	for {
		c, err := listener.Accept()
		if err != nil {
			return
		}
		// Disable lingering, so that no socket stays in the kernel after this process exits.
		_ = c.(*net.TCPConn).SetLinger(0)
		go func() {
			defer c.Close()
			// Wrap the connection, because io.Copy would otherwise allocate a splice pipe for each
			// one.
			_, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
		}()
	}
}

// dial connects from a host and exchanges one line. If from is not 0, it is used as the source
// port.
func (l *lab) dial(host string, to netip.AddrPort, from uint16) *net.TCPConn {
	l.t.Helper()
	var conn net.Conn
	must(l.t, l.RunOnHost(host, func() (err error) {
		conn, err = dial(l.t.Context(), to, from)
		return err
	}))
	l.t.Cleanup(func() { conn.Close() })
	if err := echo(conn); err != nil {
		l.t.Fatalf("talk from %s to %s: %v", host, to, err)
	}
	return conn.(*net.TCPConn)
}

func dial(ctx context.Context, to netip.AddrPort, from uint16) (net.Conn, error) {
	// Disable keepalive, because a probe would cause the reset that the test expects from the code.
	d := net.Dialer{Timeout: testTimeout, KeepAlive: -1}
	if from != 0 {
		d.LocalAddr = &net.TCPAddr{Port: int(from)}
	}
	return d.DialContext(ctx, "tcp", to.String())
}

func echo(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(c, "hello\n"); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 6))
	return err
}

// listConnections lists a host's established connections on the VIPs.
func (l *lab) listConnections(host string) (all []Connection) {
	l.t.Helper()
	must(l.t, l.RunOnHost(host, func() error {
		c, err := fence.NewConnectionLister(serviceAddrs())
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Each(l.t.Context(), fence.Established, func(s fence.Socket) { all = append(all, Connection(s)) })
	}))
	return all
}

// moveVIPsToDB2 makes db2 bind and announce the VIPs, as an agent does.
func (l *lab) moveVIPsToDB2() {
	l.t.Helper()
	ns, err := netns.GetFromName(l.Namespace("db2"))
	must(l.t, err)
	l.t.Cleanup(func() { ns.Close() })
	cfg := vip.Config{Cluster: "tickle", Namespace: int(ns)}
	for _, a := range testVIPs() {
		cfg.Addresses = append(cfg.Addresses, vip.Address{IP: a, Interface: "eth0"})
	}
	set, err := vip.New(cfg, slog.New(slog.DiscardHandler))
	must(l.t, err)
	l.t.Cleanup(func() { set.Close() })
	report, err := set.Bind(l.t.Context(), vip.BindRequest{Until: clock.Now().Add(time.Hour)})
	if err != nil {
		l.t.Fatalf("bind the addresses: %v: %+v", err, report)
	}
}

func (l *lab) send(all []Connection, o Options) (sent Result, err error) {
	nsErr := l.RunOnHost("db2", func() error {
		sent, err = Send(l.t.Context(), all, o)
		return nil
	})
	return sent, errors.Join(err, nsErr)
}

// wantReset fails unless the connection is reset without receiving any data.
func wantReset(t testing.TB, c net.Conn) {
	t.Helper()
	must(t, c.SetDeadline(time.Now().Add(testTimeout)))
	n, err := c.Read(make([]byte, 1))
	if n != 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("%s: read %d bytes and %v, want a reset", c.LocalAddr(), n, err)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// helperVar makes the test binary act as the benchmark's server. With 10,000 connections, the
// clients and the server do not fit into one process.
const helperVar = "BATON_TICKLE_HELPER"

func TestMain(m *testing.M) {
	if os.Getenv(helperVar) == "" {
		os.Exit(m.Run())
	}
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(dbPort))
	if err != nil {
		fmt.Fprintln(os.Stderr, "helper:", err)
		os.Exit(1)
	}
	fmt.Println("listening")
	go serveEcho(listener)
	_, _ = io.Copy(io.Discard, os.Stdin) // exit when the test process is gone
}

// startEchoServerProcess is like startEchoServer, but uses a separate process.
func (l *lab) startEchoServerProcess(host string) {
	l.t.Helper()
	cmd := exec.Command("ip", "netns", "exec", l.Namespace(host), os.Args[0])
	cmd.Env = append(os.Environ(), helperVar+"=serve")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	must(l.t, err)
	out, err := cmd.StdoutPipe()
	must(l.t, err)
	must(l.t, cmd.Start())
	l.t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		l.t.Fatalf("the helper printed %q: %v", line, err)
	}
}
