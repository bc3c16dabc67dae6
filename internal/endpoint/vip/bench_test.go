package vip_test

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
)

// BenchmarkExtend measures the renewal that the agent performs every few hundred milliseconds, as
// the lease advances by a quarter of its length.
func BenchmarkExtend(b *testing.B) {
	for name, step := range map[string]time.Duration{
		"no kernel update":            0,
		"kernel update every second":  5 * time.Millisecond,
		"kernel update on every call": time.Second,
	} {
		b.Run(name, func(b *testing.B) {
			l := newLab(b)
			s := l.db1.newSet(b)
			bind(b, s)
			ctx := context.Background()
			until := fromNow(time.Minute)
			b.ReportAllocs()
			for b.Loop() {
				until = until.Add(step)
				if err := s.Extend(ctx, until); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkObserve(b *testing.B) {
	s := newLab(b).db1.newSet(b)
	bind(b, s)
	for b.Loop() {
		observe(b, s)
	}
}

// BenchmarkMove moves the addresses back and forth. It measures from the start of Bind on the new
// host, with the probe already done, until a client with a cached neighbour entry gets a response
// from it. The step durations come from the bind report.
func BenchmarkMove(b *testing.B) {
	for _, ip := range []netip.Addr{vip4, vip6} {
		b.Run(ip.String(), func(b *testing.B) {
			l := newLab(b)
			hosts := []*host{l.db1, l.db2}
			var sets []*vip.Set
			for _, h := range hosts {
				h.serve(b)
				sets = append(sets, h.newSet(b, func(c *vip.Config) { c.Addresses = h.config(ip).Addresses }))
			}
			bind(b, sets[0])
			l.cl.awaitResponder(b, ip, hosts[0])
			var total, add, route, announce []time.Duration
			now := 0
			for b.Loop() {
				next := 1 - now
				if err := sets[now].Drop(b.Context()); err != nil {
					b.Fatal(err)
				}
				free := vip.ProbeResults{ip: {At: fromNow(0)}}
				began := fromNow(0)
				report := bindWith(b, sets[next], vip.BindRequest{Until: fromNow(time.Minute), EarlierProbes: free})
				total = append(total, l.cl.timeOfFirstResponse(b, ip, hosts[next]).Sub(began))
				add, route, announce = append(add, report[0].AddDuration), append(route, report[0].RouteDuration),
					append(announce, report[0].AnnounceDuration)
				now = next
			}

			for name, d := range map[string][]time.Duration{"move": total, "add": add, "route": route, "announce": announce} {
				slices.Sort(d)
				b.ReportMetric(float64(d[len(d)/2].Microseconds()), name+"-median-us")
				b.ReportMetric(float64(d[len(d)-1].Microseconds()), name+"-max-us")
			}

			b.ReportMetric(0, "ns/op") // ns/op would include the drop and the client setup
		})
	}
}

// timeOfFirstResponse returns the time at which the wanted host first responded to a connection.
func (h *host) timeOfFirstResponse(t testing.TB, ip netip.Addr, want *host) (at cluster.Instant) {
	t.Helper()
	h.runInNamespace(func() {
		for end := fromNow(waitTimeout); fromNow(0) < end; {
			if name, _, err := dial(ip, 2*time.Millisecond); err == nil && name == want.name {
				at = fromNow(0)
				return
			}
		}
	})
	if at == 0 {
		t.Fatalf("no response at %s from %s", ip, want.name)
	}
	return at
}

// BenchmarkGateOpenToFirstResponse measures the VIP move in a failover. It starts when the new
// primary begins to open its gate, and ends when a client with a cached entry for the old host gets
// a response from the new one. The old host is fenced: its gate is closed and it is muted, but its
// kernel still has the address. The probe for other owners ran earlier, as it does during
// promotion.
func BenchmarkGateOpenToFirstResponse(b *testing.B) {
	for _, ip := range []netip.Addr{vip4, vip6} {
		for name, change := range map[string]func(*vip.Config){
			"interface's MAC": func(*vip.Config) {}, "virtual MAC": withMACs} {
			b.Run(ip.String()+" "+name, func(b *testing.B) { benchmarkGateOpenToResponse(b, ip, change) })
		}
	}
}

func benchmarkGateOpenToResponse(b *testing.B, ip netip.Addr, change func(*vip.Config)) {
	l := newLab(b)
	hosts := []*host{l.db1, l.db2}
	var sets []*vip.Set
	var gates []*fence.Gate
	for _, h := range hosts {
		h.serve(b)
		set := h.newSet(b, func(c *vip.Config) { c.Addresses = h.config(ip).Addresses; change(c) })
		sets = append(sets, set)
		runSet(b, set)
		gates = append(gates, h.newClosedGate(b))
	}

	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}

	must(gates[0].OpenUntil(b.Context(), fromNow(time.Hour)))
	bind(b, sets[0])
	var total, gate, address []time.Duration
	now := 0
	for b.Loop() {
		next := 1 - now
		l.cl.awaitResponder(b, ip, hosts[now]) // warms the client's neighbour cache
		must(gates[now].Close(b.Context()))
		must(sets[now].SuppressARP(b.Context()))
		found, err := sets[next].Probe(b.Context())
		must(err)

		began := fromNow(0)
		must(gates[next].OpenUntil(b.Context(), fromNow(time.Hour)))
		open := fromNow(0)
		bindWith(b, sets[next], vip.BindRequest{Until: fromNow(time.Hour), EarlierProbes: found, MembersByMAC: membersOf(hosts...)})
		bound := fromNow(0)
		answered := l.cl.timeOfFirstResponse(b, ip, hosts[next])

		gate, address, total = append(gate, open.Sub(began)), append(address, bound.Sub(open)),
			append(total, answered.Sub(began))
		must(sets[now].Drop(b.Context()))
		must(sets[now].ResumeARP(b.Context()))
		now = next
	}

	for name, d := range map[string][]time.Duration{"gate": gate, "bind": address, "total": total} {
		slices.Sort(d)
		b.ReportMetric(float64(d[len(d)/2].Microseconds()), name+"-median-us")
		b.ReportMetric(float64(d[len(d)-1].Microseconds()), name+"-max-us")
	}

	b.ReportMetric(0, "ns/op") // ns/op would include the fence, the probe and the drop
}

// newClosedGate returns a real firewall gate in the closed state.
func (h *host) newClosedGate(t testing.TB) (g *fence.Gate) {
	t.Helper()
	h.runInNamespace(func() {
		var err error
		g, err = fence.Open(context.Background(), fence.GateConfig{Cluster: "shop",
			TrafficScope: fence.TrafficScope{Ports: []uint16{port}}}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Error(err)
		}
	})
	if g == nil {
		t.FailNow()
	}
	t.Cleanup(func() { _ = g.Remove(context.WithoutCancel(t.Context())) })
	return g
}
