// Package dnstest starts real name servers for tests: BIND, PowerDNS, Knot and Unbound. Each runs
// as a child process of the test, on its own port.
//
// Only tests import it. If a server is not installed, the test is skipped with a prominent message.
// If BATON_REQUIRE lists the server, the test fails instead.
package dnstest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// queryTimeout is longer than a server takes to start on a busy machine.
const queryTimeout = 60 * time.Second

// Server is a running name server.
type Server struct {
	Addr netip.AddrPort
	Dir  string

	*endpointtest.Process
}

// copyToAvoidAppArmor copies a program into dir and returns the path of the copy. On Debian,
// AppArmor confines some name servers to their own directories, based on the program's path.
//
// The copy is made by cp, not by this process. A child that is forked at the same moment would keep
// the file open for writing, and the kernel does not execute such a file.
func copyToAvoidAppArmor(t testing.TB, dir, program string) string {
	t.Helper()
	endpointtest.Output(t, "cp", program, dir)
	return filepath.Join(dir, filepath.Base(program))
}

// FreeAddr returns an unused address whose port is outside the kernel's ephemeral range. The IP
// address is 127.0.0.1, because BIND listens only on addresses that are configured on an interface.
func FreeAddr(t testing.TB) netip.AddrPort {
	t.Helper()
	for range 100 {
		a := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(15000+rand.IntN(16000)))
		tcp, err := net.Listen("tcp", a.String())
		if err != nil {
			continue
		}
		udp, err := net.ListenPacket("udp", a.String())
		_ = tcp.Close()
		if err != nil {
			continue
		}
		_ = udp.Close()
		return a
	}

	t.Fatal("there is no free port")
	return netip.AddrPort{}
}

// start runs a program until the test ends. It returns when ready succeeds.
func (s *Server) start(t testing.TB, ready func() error, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = s.Dir
	s.Process = endpointtest.StartProcess(t, cmd)
	s.WaitReady(t, ready)
}

// Query sends one unsigned query over TCP.
func (s *Server) Query(name string, kind uint16) (*dns.Msg, error) {
	return Query(s.Addr, "tcp", name, kind)
}

// Query sends one unsigned query to a server.
func Query(server netip.AddrPort, network, name string, kind uint16) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(name), kind)
	c := dns.Client{Net: network, Timeout: queryTimeout}
	answer, _, err := c.Exchange(m, server.String())
	return answer, err
}

// zoneReadyCheck returns a function that checks whether the server serves the zone.
func (s *Server) zoneReadyCheck(zone string) func() error {
	return func() error {
		m, err := s.Query(zone, dns.TypeSOA)
		if err == nil && (m.Rcode != dns.RcodeSuccess || len(m.Answer) == 0) {
			err = fmt.Errorf("%s for the SOA record", dns.RcodeToString[m.Rcode])
		}
		return err
	}
}
