package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// ReadinessProbes counts the checks of the readiness verdict.
type ReadinessProbes struct {
	Ready    int // the verdict was ready, and the primary's host was removed
	Degraded int // of those, with a lasting fault in place
	NotReady int // states in which no node's verdict became ready
}

func (p *ReadinessProbes) add(o ReadinessProbes) {
	p.Ready += o.Ready
	p.Degraded += o.Degraded
	p.NotReady += o.NotReady
}

// storeProbeEvery is how often an agent probes the members of the store.
const storeProbeEvery = 2 * time.Second

// probeReadiness ends the run of a lossless cluster with a check of the readiness verdict. It injects
// up to three lasting faults and gives the agents time to detect them.
func (w *world) probeReadiness() {
	if w.settings.Durability != cluster.Lossless {
		return
	}
	w.ended = false
	var repairs []func()
	for range w.rng.IntN(4) {
		repairs = append(repairs, w.degrade())
	}
	w.probeStore()
	w.awaitReady(w.now+int64(3*w.settings.HeartbeatInterval+w.settings.HangTimeout+storeProbeEvery), repairs)
}

// awaitReady removes the primary's host as soon as any node's verdict is ready, at the earliest at
// from. While none is, it repairs the faults one by one, so that a verdict that turns ready too early fails.
func (w *world) awaitReady(from int64, repairs []func()) {
	var verdict cluster.Readiness
	isReady := func() bool {
		if w.now >= from {
			verdict = w.bestVerdict()
		}
		return verdict.State == cluster.FailoverReady
	}
	w.chaos.awaits(time.Duration(from-w.now)+5*time.Second, isReady, func(ready bool) {
		w.trace("", "with %d lasting faults the verdict is %+v", len(repairs), verdict)
		switch {
		case ready:
			w.result.Readiness.Ready++
			w.result.Readiness.Degraded += min(len(repairs), 1)
			w.losePrimary(verdict)
		case len(repairs) == 0:
			w.result.Readiness.NotReady++
			w.ended = true
		default:
			w.result.Readiness.NotReady++
			repairs[0]()
			w.awaitReady(w.now, repairs[1:])
		}
	})
}

// degrade injects one lasting fault and returns its repair. It spares the primary's server and agent.
func (w *world) degrade() (repair func()) {
	p := w.node(w.store.record.value.Primary)
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(h *host) bool { return h == p })
	h, peer := others[w.rng.IntN(len(others))], w.nodes[w.rng.IntN(len(w.nodes))]
	request := func(kind cluster.RequestKind) func() {
		return func() {
			_, _ = w.store.putRequest(cluster.Request{SchemaVersion: cluster.SchemaVersion, ID: string(kind) + string(h.name), Kind: kind,
				Node: h.name, By: "operator"})
		}
	}
	cut := func(by int) func() { return func() { w.net.cut[h.i][peer.i] += by; w.net.cut[peer.i][h.i] += by } }
	type fault struct {
		name           Fault
		inject, repair func()
	}
	all := []fault{
		{HostCrash, h.crash, h.start},
		{AgentKill, h.killAgent, h.startAgent},
		{PeerShut, func() { h.shut++ }, func() { h.shut-- }},
		{StoreCutOff, func() { w.store.unreached[h.i]++ }, func() { w.store.unreached[h.i]-- }},
		{CutLink, cut(1), cut(-1)},
		{"maintenance", request(cluster.RequestMaintenance), request(cluster.RequestMaintenanceEnd)},
		{"pause", request(cluster.RequestPause), request(cluster.RequestResume)},
	}
	if srv := h.srv; h.data && srv.answers() {
		all = append(all,
			fault{ServerHang, func() { srv.hung = true }, srv.goOn},
			fault{ServerCrash, func() { srv.crash("") }, srv.start},
			fault{ApplierJam, func() { srv.jammed = true }, func() { srv.jammed = false; srv.applyNext() }},
			fault{StrayWrite, func() { srv.commit(nil, 0, func(bool) {}) }, func() {}})
	}

	f := all[w.rng.IntN(len(all))]
	w.trace("***", "lasting %s at %s (peer %s)", f.name, h.name, peer.name)
	f.inject()
	for _, n := range w.nodes {
		n.sick = w.now + int64(time.Hour) // the fault has no known end
	}
	return func() {
		w.trace("***", "%s at %s is repaired", f.name, h.name)
		f.repair()
	}
}

// probeStore lets every agent probe the members of the store, repeatedly. Each host has one.
func (w *world) probeStore() {
	for _, h := range w.nodes {
		if h.agent == nil {
			continue
		}
		var f cluster.StoreFact
		for _, m := range w.nodes {
			f.Members = append(f.Members, m.name)
			if !m.up || !w.net.both(h.i, m.i) {
				f.Unreachable = append(f.Unreachable, m.name)
			}
		}
		h.agent.n.Store = f
	}
	w.after(storeProbeEvery, w.probeStore)
}

// bestVerdict returns the first verdict that is ready, or else the last one.
func (w *world) bestVerdict() (verdict cluster.Readiness) {
	for _, h := range w.nodes {
		if h.agent == nil {
			continue
		}
		n, in := &h.agent.n, h.agent.last.Input
		if verdict.State != cluster.FailoverReady {
			verdict = decide.AssessReadiness(n.ForecastWorld(h.agent.last.World, in.Own, in.Now), in.Now)
		}
	}
	return verdict
}

// losePrimary removes the primary's host, and checks that another node then answers clients'
// writes and has every acknowledged write that the old primary had.
func (w *world) losePrimary(verdict cluster.Readiness) {
	old := w.node(w.store.record.value.Primary)
	if old == nil {
		w.violate("the verdict is ready, and there is no primary")
		return
	}
	lostBefore, lostAt := len(w.missing(old.srv)), w.now // by an earlier forced election
	old.crash()

	limit := 10*w.settings.GracePeriod() + 2*w.settings.PromoteStallTimeout
	for _, h := range w.nodes {
		if h.data {
			limit += time.Duration(len(h.srv.replica.relay)) * w.draw.apply
		}
	}
	completed := func() bool {
		r := w.store.record.value
		return r.Phase == cluster.PhaseSteady && r.Primary != old.name && w.chaos.served > lostAt
	}
	w.chaos.awaits(limit, completed, func(done bool) {
		if !done {
			w.violate("the verdict was ready with winner %s, and no failover completed within %s: %s", verdict.Winner, limit, w.waits())
		} else if p := w.node(w.store.record.value.Primary); len(w.missing(p.srv)) > lostBefore {
			w.violate("the verdict was ready, and %s lacks %d acknowledged writes", p.name, len(w.missing(p.srv))-lostBefore)
		}
		w.ended = true
	})
}
