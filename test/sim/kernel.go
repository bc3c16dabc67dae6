package sim

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// The parts of a simulated host that its kernel keeps, as package execute wants them.

// firewall is a host's gate.
type firewall struct{ a *agent }

// change changes the table; it comes into being as it is wanted. What a host was told
// before it lost its power is gone with it.
func (f firewall) change(how func(*gate)) error {
	h := f.a.h
	boot := h.boot
	f.a.w.during(0, time.Millisecond, func() {
		if !h.up || h.boot != boot {
			return
		}
		how(&h.gate)
		if h.gate.mode == reconcile.GateMissing {
			h.gate.mode = reconcile.GateClosed
		}
	})
	return nil
}

func (f firewall) State(context.Context) (node.GateState, error) {
	g := &f.a.h.gate
	return node.GateState{Mode: f.a.h.mode(), Cut: slices.Clone(g.cut), Blocked: slices.Clone(g.blocked)}, nil
}

func (f firewall) Close(context.Context) error {
	return f.change(func(g *gate) { g.mode = reconcile.GateClosed })
}

func (f firewall) OpenReadOnly(context.Context) error {
	return f.change(func(g *gate) { g.mode = reconcile.GateOpenRead })
}

func (f firewall) Hold(_ context.Context, answers bool) error {
	return f.change(func(*gate) { f.a.h.hold(answers) })
}

func (f firewall) Resume(context.Context) error {
	return f.change(func(*gate) { f.a.h.resume() })
}

func (f firewall) Cut(_ context.Context, nodes ...cluster.NodeName) error {
	return f.change(func(g *gate) { g.cut = with(g.cut, nodes) })
}

func (f firewall) Uncut(_ context.Context, nodes ...cluster.NodeName) error {
	return f.change(func(g *gate) { g.cut = without(g.cut, nodes) })
}

func (f firewall) Block(ctx context.Context, nodes ...cluster.NodeName) error {
	if d := f.a.w.stage.slowBlock; d > 0 {
		hostTime(f).Sleep(ctx, d)
	}
	return f.change(func(g *gate) { g.blocked = with(g.blocked, nodes) })
}

func (f firewall) Unblock(_ context.Context, nodes ...cluster.NodeName) error {
	return f.change(func(g *gate) {
		if g.blocked = without(g.blocked, nodes); len(nodes) == 0 {
			g.blocked = nil
		}
	})
}

func with(list, more []cluster.NodeName) []cluster.NodeName {
	all := slices.Concat(list, more)
	slices.Sort(all)
	return slices.Compact(all)
}

func without(list, drop []cluster.NodeName) []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(list), func(n cluster.NodeName) bool { return slices.Contains(drop, n) })
}

// leaseHand is what an agent holds of the lease.
type leaseHand struct{ a *agent }

func (l leaseHand) Until(epoch cluster.Epoch) (cluster.Instant, bool) {
	held := l.a.keeper.Current
	return held.Until, held.IsValid(epoch, l.a.h.clock())
}

func (l leaseHand) OpenGate(_ context.Context, epoch cluster.Epoch) error {
	if _, valid := l.Until(epoch); !valid {
		return executor.ErrLeaseExpired
	}
	l.a.h.extend(l.a.keeper.GateDeadline())
	l.a.keeper.GateOpen = true
	l.a.w.during(0, time.Millisecond, func() {})
	return nil
}

func (l leaseHand) OnGateClosed() { l.a.keeper.GateOpen = false }

func (l leaseHand) Latch(epoch cluster.Epoch) { l.a.keeper.Revoke(epoch) }

// sockets are the connections of a host's clients.
type sockets struct{ a *agent }

func (s sockets) DestroyClients(context.Context) (int, error) {
	s.a.w.during(0, time.Millisecond, s.a.h.resetClients)
	return 0, nil
}

func (sockets) Unread(context.Context) (int, error) { return 0, nil }

// newcomers are clients that connect during a planned switch: none, for who is connected
// already may do more.
type newcomers struct{}

func (newcomers) Pause(context.Context) error                                    { return nil }
func (newcomers) CountAwaitingLogin(context.Context, time.Duration) (int, error) { return 0, nil }
func (newcomers) Resume(context.Context) (int, error)                            { return 0, nil }

// virtual is the cluster's address on a host.
type virtual struct{ a *agent }

func (v virtual) Probe(ctx context.Context) error {
	hostTime(v).Sleep(ctx, v.a.w.between(5*time.Millisecond, 30*time.Millisecond))
	return nil
}

func (v virtual) Bind(_ context.Context, until cluster.Instant, _ map[string]cluster.NodeName) error {
	h := v.a.h
	boot := h.boot
	v.a.w.during(0, 2*time.Millisecond, func() {
		if h.up && h.boot == boot {
			h.addr = address{bound: true, until: h.wholeSeconds(until)}
			v.a.w.trace(string(h.name), "has the address")
		}
	})
	return nil
}

func (v virtual) Mute(context.Context) error {
	v.a.w.during(0, time.Millisecond, func() { v.a.h.addr.muted = true })
	return nil
}

func (v virtual) Unmute(context.Context) error {
	v.a.h.addr.muted = false
	return nil
}

func (v virtual) Drop(context.Context) error {
	v.a.w.during(0, time.Millisecond, func() { v.a.h.addr = address{} })
	return nil
}

func (v virtual) Observe(context.Context) (bound []string, muted bool, err error) {
	return v.a.h.boundHere(), v.a.h.addr.muted, nil
}

// process is that of a host's server.
type process struct{ a *agent }

func (p process) Alive() bool   { return p.a.h.srv.alive() }
func (p process) Stopped() bool { return p.a.h.srv.hung }
func (process) MayKill() bool   { return true }

func (p process) Kill() error {
	p.a.w.checkKill(p.a.h.srv)
	p.a.w.during(0, time.Millisecond, func() { p.a.h.srv.crash("by its agent's hand") })
	return nil
}
