package vip_test

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
)

func TestMove_UpdatesCachedNeighbourEntries(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	l.db2.serve(t)
	old, next := l.db1.newSet(t), l.db2.newSet(t)
	bind(t, old)
	both := []netip.Addr{vip4, vip6}
	for _, c := range []*host{l.cl, l.cl2} {
		for _, ip := range both {
			c.awaitResponder(t, ip, l.db1)
		}
	}
	for _, c := range []*host{l.cl, l.rt} { // the hosts whose neighbour entries become stale after the move
		for _, ip := range both {
			if mac := c.neighbourMAC(t, ip); mac != l.db1.mac {
				t.Fatalf("%s has no cached neighbour entry for %s: %q", c.name, ip, mac)
			}
		}
	}

	drop(t, old)
	report := bind(t, next, l.db1)
	for _, c := range []*host{l.cl, l.cl2} {
		for _, ip := range both {
			c.awaitResponder(t, ip, l.db2)
		}
	}
	for _, r := range report {
		if r.BindOutcome != vip.Bound || r.Owner != nil || r.ProbeDuration == 0 || r.AddDuration == 0 || r.AnnounceDuration == 0 {
			t.Errorf("report of a fresh bind: %+v", r)
		}
	}
	for _, c := range []*host{l.cl, l.rt} {
		for _, ip := range both {
			if mac := c.neighbourMAC(t, ip); mac != l.db2.mac {
				t.Errorf("%s still has %s at %s", c.name, ip, mac)
			}
		}
	}
}

func TestRun_RepeatsLostAnnouncement(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	l.db2.serve(t)
	old, next := l.db1.newSet(t), l.db2.newSet(t)
	bind(t, old)
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db1)
	}
	drop(t, old)
	l.sw.sh(t, `nft 'add table bridge f; add chain bridge f fw { type filter hook forward priority 0; }; add rule bridge f fw iifname "v-db2" drop'`)
	bind(t, next)
	for _, ip := range []netip.Addr{vip4, vip6} {
		if mac := l.cl.neighbourMAC(t, ip); mac == l.db2.mac {
			t.Fatalf("the client received the announcement of %s although the switch drops it", ip)
		}
	}

	l.sw.sh(t, "nft delete table bridge f")
	runSet(t, next)
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db2)
	}
}

// loadClient connects continuously from one host and counts the outcomes.
type loadClient struct {
	connects, refused atomic.Int64
	hung, reset       atomic.Int64
	responsesByHost   sync.Map // host name -> *atomic.Int64
	firstErr          atomic.Value
}

func (d *loadClient) run(ctx context.Context, ip netip.Addr) {
	for ctx.Err() == nil {
		name, connected, err := dial(ip, waitTimeout)
		switch {
		case errors.Is(err, unix.ECONNRESET):
			// This also counts a reset that connect reports. A reset in response to a SYN would be
			// ECONNREFUSED (RFC 9293 3.10.7.3), so this handshake succeeded before the client's
			// thread ran again.
			d.reset.Add(1)
		case !connected:
			d.refused.Add(1)
			d.firstErr.CompareAndSwap(nil, err.Error())
		case errors.Is(err, os.ErrDeadlineExceeded):
			d.hung.Add(1)
		default:
			d.connects.Add(1)
			n, _ := d.responsesByHost.LoadOrStore(name, new(atomic.Int64))
			n.(*atomic.Int64).Add(1)
		}
	}
}

func (d *loadClient) responsesFrom(by *host) int64 {
	n, ok := d.responsesByHost.Load(by.name)
	if !ok {
		return 0
	}
	return n.(*atomic.Int64).Load()
}

// synRetransmissions returns how many SYN packets this host's kernel has retransmitted.
func (h *host) synRetransmissions(t testing.TB) int {
	t.Helper()
	var names []string
	for line := range strings.Lines(h.sh(t, "cat /proc/net/netstat")) {
		f := strings.Fields(line)
		if len(f) == 0 || f[0] != "TcpExt:" {
			continue
		}
		if names == nil {
			names = f
			continue
		}
		for i, name := range names {
			if name == "TCPSynRetrans" {
				n, err := strconv.Atoi(f[i])
				if err != nil {
					t.Fatal(err)
				}
				return n
			}
		}
	}

	t.Fatal("the kernel does not count TCPSynRetrans")
	return 0
}

// The test follows the agent's order in a switchover. The old host is muted, and the new host binds
// and announces. Only after the clients have moved does the old host reset the remaining
// connections and drop the address.
func TestSwitchover_CausesNoFailedConnectionsOrSYNRetransmissions(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	l.db2.serve(t)
	old, next := l.db1.newSet(t), l.db2.newSet(t)
	runSet(t, old)
	runSet(t, next)
	bind(t, old)
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db1)
	}
	for _, ip := range []netip.Addr{vip4, vip6} { // simulate stale entries for the previous owner on the old host
		l.db1.ip(t, "neigh replace "+ip.String()+" lladdr "+l.rt.mac+" dev eth0 nud stale")
	}
	found, err := next.Probe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	before := l.cl.synRetransmissions(t)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	dialers := map[netip.Addr]*loadClient{vip4: {}, vip6: {}}
	var clients sync.WaitGroup
	for ip, d := range dialers {
		for range 3 {
			clients.Go(func() { l.cl.runInNamespace(func() { d.run(ctx, ip) }) })
		}
	}
	more := func(by *host, n int64) {
		for ip, d := range dialers {
			had := d.responsesFrom(by)
			await(t, func() bool { return d.responsesFrom(by) >= had+n },
				func() string { return "no new connections to " + ip.String() + " reach " + by.name })
		}
	}
	more(l.db1, 100)
	if err := old.SuppressARP(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := next.Bind(t.Context(), vip.BindRequest{Until: fromNow(waitTimeout * 4),
		MembersByMAC: membersOf(l.db1), EarlierProbes: found}); err != nil {
		t.Fatal(err)
	}
	more(l.db2, 1)
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.db1.sh(t, "ss -K src "+formatForSS(ip)+" >/dev/null")
	}
	drop(t, old)
	for _, ip := range []netip.Addr{vip4, vip6} {
		if l.db1.neighbourMAC(t, ip) == l.rt.mac {
			t.Errorf("the old host still maps %s to its previous owner", ip)
		}
		l.db1.awaitResponder(t, ip, l.db2)
	}
	more(l.db2, 100)
	stop()
	clients.Wait()

	for ip, d := range dialers {
		t.Logf("%s: %d connects, %d served by db1, %d by db2, %d reset when db1 dropped the VIP", ip, d.connects.Load(),
			d.responsesFrom(l.db1), d.responsesFrom(l.db2), d.reset.Load())
		if d.refused.Load() > 0 || d.hung.Load() > 0 {
			t.Errorf("%s: %d connects failed (%v), %d hung", ip, d.refused.Load(), d.firstErr.Load(), d.hung.Load())
		}
	}
	if n := l.cl.synRetransmissions(t) - before; n != 0 {
		t.Errorf("%d SYNs were retransmitted", n)
	}
}

func TestBind_ResumesARPAndReannouncesVIPOnRollback(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.db1.serve(t)
	l.db2.serve(t)
	old, next := l.db1.newSet(t), l.db2.newSet(t)
	bind(t, old)
	if err := old.SuppressARP(t.Context()); err != nil {
		t.Fatal(err)
	}
	bind(t, next) // the candidate got this far before its epoch ended
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db2)
	}
	drop(t, next)
	for _, r := range bind(t, old) {
		if r.BindOutcome != vip.AlreadyBound || r.AnnounceDuration == 0 {
			t.Errorf("binding again after mute: %+v", r)
		}
	}

	if observe(t, old).ARPSilenced {
		t.Error("still muted")
	}
	for _, ip := range []netip.Addr{vip4, vip6} {
		l.cl.awaitResponder(t, ip, l.db1)
	}
}

func TestBind_HandlesVIPThatAnotherHostAlreadyHas(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	owner, s := l.db1.newSet(t), l.db2.newSet(t)
	bind(t, owner)
	found, err := s.Probe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, ip := range []netip.Addr{vip4, vip6} {
		if got := found[ip].Owner.String(); got != l.db1.mac {
			t.Errorf("the probe for %s found %q, want %s", ip, got, l.db1.mac)
		}
	}

	t.Run("an unknown owner blocks binding", func(t *testing.T) {
		reports, err := s.Bind(t.Context(), vip.BindRequest{Until: fromNow(waitTimeout), MembersByMAC: membersOf(l.cl)})
		wantError(t, err, vip.ErrOwnedOutsideCluster)
		for _, r := range reports {
			if r.BindOutcome != vip.OwnedOutsideCluster || r.Reason != cluster.AddressOnUnmanagedHost || r.Owner.String() != l.db1.mac {
				t.Errorf("report: %+v", r)
			}
		}
		if bound := observe(t, s).BoundIPs(); bound != nil {
			t.Errorf("addresses are bound despite the unknown owner: %v", bound)
		}
	})
	t.Run("a member from an old epoch does not block binding", func(t *testing.T) {
		for _, probed := range []vip.ProbeResults{nil, found} {
			for _, r := range bindWith(t, s, vip.BindRequest{Until: fromNow(waitTimeout), MembersByMAC: membersOf(l.db1), EarlierProbes: probed}) {
				if r.BindOutcome != vip.Bound || r.Reason != cluster.AddressDuplicate || r.Node != "db1" ||
					r.Owner.String() != l.db1.mac {
					t.Errorf("report: %+v", r)
				}
			}
			drop(t, s)
		}
	})
	t.Run("an earlier probe with an unknown owner is repeated", func(t *testing.T) {
		drop(t, owner)
		for _, r := range bindWith(t, s, vip.BindRequest{Until: fromNow(waitTimeout), EarlierProbes: found}) {
			if r.BindOutcome != vip.Bound || r.Owner != nil || r.ProbeDuration == 0 {
				t.Errorf("report: %+v", r)
			}
		}
	})
	t.Run("an earlier probe without an owner is reused", func(t *testing.T) {
		drop(t, s)
		free, err := s.Probe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range bindWith(t, s, vip.BindRequest{Until: fromNow(waitTimeout), EarlierProbes: free}) {
			if r.BindOutcome != vip.Bound || r.ProbeDuration != 0 {
				t.Errorf("report: %+v", r)
			}
		}
	})
}

func bindWith(t testing.TB, s *vip.Set, c vip.BindRequest) vip.BindReport {
	t.Helper()
	r, err := s.Bind(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestResolveMAC_ReturnsMACOfVIPOwner(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	owner, other := l.db1.newSet(t), l.db2.newSet(t)
	shortTimeout := l.db2.newSet(t, func(c *vip.Config) { c.QueryTimeout = 50 * time.Millisecond })
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ip := range []netip.Addr{vip4, vip6} {
		_, err := shortTimeout.ResolveMAC(t.Context(), "eth0", ip)
		wantError(t, err, vip.ErrNoReply)
		_, err = other.ResolveMAC(gone, "eth0", ip)
		wantError(t, err, context.Canceled)
	}

	bind(t, owner)
	for _, ip := range []netip.Addr{vip4, vip6} {
		mac, err := other.ResolveMAC(t.Context(), "eth0", ip)
		if err != nil || mac.String() != l.db1.mac {
			t.Errorf("resolve %s: %v, %v", ip, mac, err)
		}
		if got := l.db2.neighbourMAC(t, ip); got != "" {
			t.Errorf("ResolveMAC left a neighbour entry for %s: %s", ip, got)
		}
	}
}

// formatForSS formats an address for the ss command, with brackets for IPv6.
func formatForSS(ip netip.Addr) string {
	if ip.Is6() {
		return "[" + ip.String() + "]"
	}
	return ip.String()
}
