package vip_test

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/platform/clock"
)

// frame holds the fields of a captured frame that these tests need. They are decoded with offsets
// taken from the RFCs, independently of the package's code.
type frame struct {
	raw      []byte
	op       uint16 // ARP
	spa, tpa netip.Addr
	icmp     byte // ICMPv6
	target   netip.Addr
	src      netip.Addr
}

const (
	arpRequestOp = 1
	arpReplyOp   = 2
)

func decodeFrame(raw []byte) frame {
	f := frame{raw: raw}
	if len(raw) < 14 {
		return f
	}
	switch {
	case bytes.Equal(raw[12:14], []byte{0x08, 0x06}) && len(raw) >= 42:
		f.op = binary.BigEndian.Uint16(raw[20:22])
		f.spa, f.tpa = netip.AddrFrom4([4]byte(raw[28:32])), netip.AddrFrom4([4]byte(raw[38:42]))
	case bytes.Equal(raw[12:14], []byte{0x86, 0xdd}) && len(raw) >= 78 && raw[20] == 58:
		f.icmp = raw[54]
		f.src, f.target = netip.AddrFrom16([16]byte(raw[22:38])), netip.AddrFrom16([16]byte(raw[62:78]))
	}
	return f
}

// frameCapture collects all frames that arrive at a host.
type frameCapture struct{ frames chan frame }

// captureFrames captures frames on the host's eth0 with its own raw socket.
func (h *host) captureFrames(t testing.TB) *frameCapture {
	t.Helper()
	var fd int
	var err error
	h.runInNamespace(func() { fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0x0300) }) // ETH_P_ALL
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 20000}); err != nil {
		t.Fatal(err)
	}
	r := &frameCapture{frames: make(chan frame, 4096)}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 2048)
		for {
			select {
			case <-stop:
				return
			default:
			}
			n, from, err := unix.Recvfrom(fd, buf, 0)
			if l, ok := from.(*unix.SockaddrLinklayer); err != nil || ok && l.Pkttype == unix.PACKET_OUTGOING {
				continue
			}
			select {
			case r.frames <- decodeFrame(bytes.Clone(buf[:n])):
			default:
			}
		}
	}()

	t.Cleanup(func() {
		close(stop)
		<-done
		unix.Close(fd)
	})

	return r
}

// await returns the first frame for which ok holds.
func (r *frameCapture) await(t testing.TB, what string, ok func(frame) bool) frame {
	t.Helper()
	limit := time.NewTimer(waitTimeout)
	defer limit.Stop()
	for {
		select {
		case f := <-r.frames:
			if ok(f) {
				return f
			}
		case <-limit.C:
			t.Fatalf("did not receive %s", what)
		}
	}
}

// expectNoneUntil reads frames until last matches a frame that the test triggered. It reports every
// frame up to that point that matches never.
func (r *frameCapture) expectNoneUntil(t testing.TB, from *host, last func(frame) bool, never func(frame) bool) {
	t.Helper()
	r.await(t, "the final marker frame from "+from.name, func(f frame) bool {
		if never(f) {
			t.Errorf("unexpected frame from %s: % x", from.name, f.raw)
		}
		return last(f)
	})
}

func TestSilenceARP_HostRepliesOnlyForNonVIPAddresses(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	s, other := l.db1.newSet(t), l.db2.newSet(t)
	bind(t, s)
	runSet(t, s)
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db1)
	}
	if err := s.SuppressARP(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.SuppressARP(t.Context()); err != nil {
		t.Fatalf("muting twice: %v", err)
	}
	if o := observe(t, s); !o.ARPSilenced || len(o.BoundIPs()) != 2 {
		t.Errorf("observed after mute: %+v", o)
	}
	captured := l.cl.captureFrames(t)
	found, err := other.Probe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for ip, f := range found {
		if f.Owner != nil {
			t.Errorf("the muted host replied to a probe for %s", ip)
		}
	}
	for _, own := range []string{"10.78.0.11", "fd78::b"} {
		if mac, err := other.ResolveMAC(t.Context(), "eth0", netip.MustParseAddr(own)); err != nil || mac.String() != l.db1.mac {
			t.Errorf("resolve the host's own address %s: %v, %v", own, mac, err)
		}
	}
	// A request with the VIP as its source would teach the neighbour where the VIP is, so it must
	// be blocked. The same request from the host's own address must pass.
	l.db1.sh(t, "ip neigh flush dev eth0")
	l.db1.sh(t, "ping -q -c 1 -W 1 -I 10.78.0.50 10.78.0.100 >/dev/null; ping -q -c 1 -W 1 -I fd78::50 fd78::64 >/dev/null; true")
	if err := s.Reannounce(); err != nil {
		t.Fatal(err)
	}
	l.db1.sh(t, "ip neigh flush dev eth0; ping -q -c 1 -W 5 10.78.0.100 >/dev/null")
	captured.expectNoneUntil(t, l.db1, func(f frame) bool { return f.op == arpRequestOp && f.spa.String() == "10.78.0.11" },
		func(f frame) bool {
			return f.spa == vip4 || f.icmp == 136 && f.target == vip6 || f.icmp == 135 && f.src == vip6
		})

	if err := s.ResumeARP(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, ip := range []netip.Addr{vip4, vip6} {
		if mac, err := other.ResolveMAC(t.Context(), "eth0", ip); err != nil || mac.String() != l.db1.mac {
			t.Errorf("resolve %s after unmute: %v, %v", ip, mac, err)
		}
	}
	if observe(t, s).ARPSilenced {
		t.Error("observed as muted after unmute")
	}
}

func TestObserve_DetectsThatARPBlockingRulesWereDeleted(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t)
	for _, command := range []string{"nft flush ruleset", "nft flush table arp baton_shop_mute",
		"nft delete table ip6 baton_shop_mute"} {
		if err := s.SuppressARP(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !observe(t, s).ARPSilenced {
			t.Fatal("not muted")
		}
		l.db1.sh(t, command)
		if observe(t, s).ARPSilenced {
			t.Errorf("muted after %s", command)
		}
	}
}

func TestRun_ReportsOtherHostWithSameVIPAndReannounces(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t)
	runSet(t, s)
	bind(t, s)
	secondOwner := l.db2.newSet(t)
	for _, ip := range []netip.Addr{vip4, vip6} {
		t.Run(ip.String(), func(t *testing.T) {
			one := l.db2.newSet(t, func(c *vip.Config) { c.Addresses = l.db2.config(ip).Addresses })
			bind(t, one, l.db1)
			e := awaitEvent(t, s, vip.DuplicateSeen)
			if e.Address.IP != ip || e.MAC.String() != l.db2.mac || e.At == 0 {
				t.Errorf("event: %+v", e)
			}
			drop(t, secondOwner)
			// Assume that the caller compared epochs and found that this host is the rightful
			// owner.
			captured := l.cl.captureFrames(t)
			if err := s.Reannounce(); err != nil {
				t.Fatal(err)
			}
			captured.await(t, "our announcement of "+ip.String(),
				func(f frame) bool { return f.spa == ip || f.icmp == 136 && f.target == ip })
		})
	}
}

func TestRun_ProbeDetectsSecondVIPOwnerThatNeverAnnounces(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, func(c *vip.Config) { c.RefreshInterval = 20 * time.Millisecond })
	runSet(t, s)
	bind(t, s)
	for _, by := range []string{vip4.String() + "/32", vip6.String() + "/128 nodad"} {
		l.db2.ip(t, "addr add "+by+" dev eth0") // added manually, so it is not announced
	}
	found := map[netip.Addr]bool{}
	for len(found) < 2 {
		e := awaitEvent(t, s, vip.DuplicateSeen)
		if e.MAC.String() != l.db2.mac {
			t.Errorf("event: %+v", e)
		}
		found[e.Address.IP] = true
	}
}

func TestRun_ProbesFirstAndLeavesClaimedVIPToOtherHost(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, func(c *vip.Config) {
		c.RefreshInterval, c.ProbeTimeout, c.MustProbeFirst = 20*time.Millisecond, time.Second, func() bool { return true }
	})
	runSet(t, s)
	bind(t, s)
	l.db2.ip(t, "addr add "+vip4.String()+"/32 dev eth0")
	awaitEvent(t, s, vip.DuplicateSeen) // the first query follows the initial burst
	captured := l.cl.captureFrames(t)
	if err := s.Announce([]netip.Addr{vip4}); err != nil {
		t.Fatal(err)
	}
	isAnnouncement := func(f frame) bool { return f.spa == vip4 && f.tpa == vip4 }
	for range 2 {
		captured.await(t, "a query", func(f frame) bool {
			if isAnnouncement(f) {
				t.Error("the claimed VIP was announced")
			}
			return f.tpa == vip4
		})
	}
	l.db2.ip(t, "addr del "+vip4.String()+"/32 dev eth0")
	captured.await(t, "an announcement after the claim has ended", isAnnouncement)
}

func TestRun_RateLimitsDuplicateAddressEvents(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, func(c *vip.Config) { c.DuplicateReportInterval = time.Hour; c.Addresses = c.Addresses[:1] })
	runSet(t, s)
	bind(t, s)
	secondOwner := l.db2.newSet(t, func(c *vip.Config) { c.Addresses = c.Addresses[:1] })
	bind(t, secondOwner, l.db1)
	awaitEvent(t, s, vip.DuplicateSeen)
	captured := l.db1.captureFrames(t)
	for range 20 {
		if err := secondOwner.Reannounce(); err != nil {
			t.Fatal(err)
		}
	}

	for range 40 { // wait until all of the announcements have arrived
		captured.await(t, "an announcement from the second owner", func(f frame) bool { return f.spa == vip4 })
	}
	drop(t, secondOwner)

	// An event of another kind proves that Run has processed the earlier frames.
	l.sw.ip(t, "link set v-db1 down")
	for {
		select {
		case e := <-s.Events():
			if e.Kind == vip.CarrierLost {
				return
			}
			t.Errorf("reported again: %+v", e)
		case <-time.After(waitTimeout):
			t.Fatal("no event for the lost carrier")
		}
	}
}

func TestRun_ReannouncesWhenCarrierReturns(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, func(c *vip.Config) { c.RefreshInterval = time.Hour })
	runSet(t, s)
	bind(t, s)
	l.sw.ip(t, "link set v-db1 down")
	if e := awaitEvent(t, s, vip.CarrierLost); e.Address.Interface != "eth0" {
		t.Errorf("event: %+v", e)
	}
	captured := l.sw.captureFrames(t)
	l.sw.ip(t, "link set v-db1 up")
	awaitEvent(t, s, vip.CarrierRestored)

	// The announcement is sent before the event, so it arrives before the reply to this ping. A
	// burst announcement is very unlikely to be due at this moment.
	l.cl.sh(t, "ip neigh flush dev eth0; ping -q -c 1 -W 5 10.78.0.11 >/dev/null")
	announced := false
	captured.await(t, "the host's ARP reply", func(f frame) bool {
		announced = announced || f.spa == vip4 && f.tpa == vip4
		return f.op == arpReplyOp && f.spa.String() == "10.78.0.11"
	})
	if !announced {
		t.Error("not announced")
	}
}

// The kernel deletes all neighbour entries on carrier loss, and retries resolving each one only
// once per second.
func TestRun_RestoresNeighbourCacheWhenCarrierReturns(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.sh(t, "ping -q -c 1 -W 5 10.78.0.12 >/dev/null; ping -q -c 1 -W 5 fd78::c >/dev/null")
	peers := []string{"10.78.0.12", "fd78::c"}
	hasNeighbour := func(peer string) bool {
		return strings.Contains(l.db1.ip(t, "neigh show "+peer+" dev eth0"), l.db2.mac)
	}
	s := l.db1.newSet(t)
	for _, p := range peers {
		if !hasNeighbour(p) {
			t.Fatalf("%s responded but has no neighbour entry", p)
		}
	}

	captured := l.cl.captureFrames(t)
	runSet(t, s)
	bind(t, s)
	captured.await(t, "an announcement from Run", func(f frame) bool { return f.spa == vip4 })
	l.sw.ip(t, "link set v-db1 down")
	awaitEvent(t, s, vip.CarrierLost)
	for _, p := range peers {
		if hasNeighbour(p) {
			t.Fatalf("the kernel kept the neighbour entry for %s, so the test is invalid", p)
		}
	}

	l.sw.ip(t, "link set v-db1 up")
	awaitEvent(t, s, vip.CarrierRestored)
	for _, p := range peers {
		if !hasNeighbour(p) {
			t.Errorf("the neighbour entry for %s was not restored", p)
		}
	}
}

func TestRun_ReportsAddressLostOnInterfaceDown(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	s := l.db1.newSet(t)
	runSet(t, s)
	bind(t, s)
	l.db1.ip(t, "link set eth0 down") // the kernel flushes IPv6 addresses
	if e := awaitEvent(t, s, vip.AddressLost); e.Address.IP != vip6 {
		t.Errorf("event: %+v", e)
	}
	if bound := observe(t, s).BoundIPs(); len(bound) != 0 {
		t.Errorf("observed as bound with the interface down: %v", bound)
	}
	if _, err := s.Bind(t.Context(), vip.BindRequest{Until: fromNow(time.Minute)}); err == nil {
		t.Error("bound on an interface that is down")
	}
	l.db1.ip(t, "link set eth0 up", "addr add fd78::b/64 dev eth0 nodad")
	await(t, func() bool {
		_, err := s.Bind(t.Context(), vip.BindRequest{Until: fromNow(time.Minute)})
		return err == nil
	}, func() string { return "failed to bind the addresses again: " + l.db1.ip(t, "addr") })
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db1)
	}
}

func TestRun_StopsAnnouncingAfterDropOrExpiry(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t)
	runSet(t, s)
	end := func(f frame) bool { return f.op == arpReplyOp && f.spa.String() == "10.78.0.11" }
	ours := func(f frame) bool { return f.spa == vip4 || f.icmp == 136 && f.target == vip6 }
	ping := func() { l.cl.sh(t, "ip neigh flush dev eth0; ping -q -c 1 -W 5 10.78.0.11 >/dev/null") }
	// silence checks that no announcement arrives before until, which is later than the next
	// scheduled announcement.
	silence := func(until cluster.Instant) {
		ping()
		captured := l.cl.captureFrames(t) // earlier frames have arrived before the ping returned
		await(t, func() bool { return clock.Now() > until }, func() string { return "the clock did not advance" })
		ping()
		captured.expectNoneUntil(t, l.db1, end, ours)
	}

	bound := clock.Now()
	bind(t, s)
	drop(t, s)
	silence(bound.Add(700 * time.Millisecond))

	captured := l.cl.captureFrames(t)
	bound = clock.Now()
	if _, err := s.Bind(t.Context(), vip.BindRequest{Until: bound.Add(300 * time.Millisecond)}); err != nil {
		t.Fatal(err)
	}
	captured.await(t, "an announcement", ours)
	await(t, func() bool { return clock.Now() > bound.Add(300*time.Millisecond) },
		func() string { return "the clock did not advance" })
	silence(bound.Add(800 * time.Millisecond))
}
