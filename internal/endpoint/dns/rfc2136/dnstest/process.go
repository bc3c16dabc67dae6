// Package dnstest answers how a name server that people really run behaves towards
// us: it starts BIND, PowerDNS, Knot and Unbound for tests, as children of the test,
// on ports of their own.
//
// It is imported by tests only. The rule: a server that is not installed skips a
// test loudly, and where BATON_REQUIRE names it, fails it.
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

// patience is longer than a server takes to start on a busy machine.
const patience = 60 * time.Second

// Server is a name server that runs.
type Server struct {
	Addr netip.AddrPort
	Dir  string

	*endpointtest.Process
}

// unconfined is a copy of a program: Debian confines some name servers to their
// own directories (AppArmor), by the path of the program. It is not copied by this
// process: a child that is being forked just then would keep the file open for
// writing, and the kernel runs no program that is.
func unconfined(t testing.TB, dir, program string) string {
	t.Helper()
	endpointtest.Output(t, "cp", program, dir)
	return filepath.Join(dir, filepath.Base(program))
}

// Free returns an address on which nothing listens, with a port that is none of
// those which the kernel gives to whoever asks for any. It is 127.0.0.1: BIND listens
// on no address that is not written at an interface.
func Free(t testing.TB) netip.AddrPort {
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

// start runs a program until the test ends, and returns once ready does.
func (s *Server) start(t testing.TB, ready func() error, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = s.Dir
	s.Process = endpointtest.Start(t, cmd)
	s.Ready(t, ready)
}

// Ask asks one question without a key.
func (s *Server) Ask(name string, kind uint16) (*dns.Msg, error) {
	return Ask(s.Addr, "tcp", name, kind)
}

// Ask asks a server one question without a key, as a resolver does that wants no
// recursion.
func Ask(server netip.AddrPort, network, name string, kind uint16) (*dns.Msg, error) {
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(name), kind)
	c := dns.Client{Net: network, Timeout: patience}
	answer, _, err := c.Exchange(m, server.String())
	return answer, err
}

// serves is whether the server answers for the zone.
func (s *Server) serves(zone string) func() error {
	return func() error {
		m, err := s.Ask(zone, dns.TypeSOA)
		if err == nil && (m.Rcode != dns.RcodeSuccess || len(m.Answer) == 0) {
			err = fmt.Errorf("%s for the SOA record", dns.RcodeToString[m.Rcode])
		}
		return err
	}
}
