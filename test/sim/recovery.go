package sim

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// This file simulates the environment of baton recover: a second store, the messages to the lost
// nodes, and an endpoint that both generations share.

// recovery is the state of a run that loses its majority site.
type recovery struct {
	majority, minority []*host          // the hosts of the two sites; an external store is at the majority site
	original           cluster.Settings // the settings before any recovery
	// generation is the generation of the latest recovery, or 0 before the first.
	generation cluster.Generation
	// recoversBothSites is true if the operator also recovers a part of the majority site.
	recoversBothSites bool
	// linkCutAt is when the link between the sites failed, or 0.
	linkCutAt int64
	// openUntil is the end of the only period in which the old generation may serve: the operator has
	// declared a running site lost, and no evidence of the recovery has reached that site yet.
	openUntil int64

	endpointEpoch cluster.Epoch // the epoch stored in the shared endpoint
	// endpointCutOff is true while the majority site cannot reach the shared endpoint.
	endpointCutOff bool
}

// endpointInterval is how often a primary reads the shared endpoint.
const endpointInterval = time.Second

// isLost reports whether the cluster was recovered without this host.
func (h *host) isLost() bool { return h.store != h.w.store }

// lostNodes returns the nodes that the cluster was recovered without.
func (w *world) lostNodes() []*host {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(h *host) bool {
		_, isNode := w.recovery.original.Node(h.name)
		return !isNode || !h.isLost()
	})
}

// recoverOn has the effect of baton recover: the survivors' agents restart with settings that list
// only the survivors, and with a new store. All other nodes count as lost afterwards.
func (w *world) recoverOn(survivors []*host) {
	r, replaced := w.recovery, w.settings
	w.checkForecastVerdict(survivors, cmp.Or(r.linkCutAt, w.now))
	var names []cluster.NodeName
	var newest cluster.Epoch
	for _, h := range survivors {
		names, newest = append(names, h.name), max(newest, h.persistedEpoch)
		h.killAgent()
	}
	r.generation = r.original.NextGeneration(newest.Generation(), names)
	w.trace("***", "operator recovers %v in generation %d", names, r.generation)
	for _, h := range w.nodes {
		if !h.isLost() {
			h.settingsOverride = &replaced
		}
	}
	if w.store.isAvailable() { // the nodes that are declared lost are running
		r.openUntil = math.MaxInt64
	}

	w.settings.Nodes = slices.DeleteFunc(slices.Clone(r.original.Nodes), func(n cluster.Node) bool { return !slices.Contains(names, n.Name) })
	w.settings.OnEmptyAckSet, w.settings.StrictAcrossSites = cluster.EmptyAckSetContinue, false
	w.store = startStore(w, survivors, survivors)
	w.store.generation = r.generation
	for _, h := range survivors {
		h.settingsOverride, h.persistedEpoch, h.grants = nil, r.generation.StartEpoch(), nil
		w.scheduleAfter(w.randomDuration(0, 2*time.Second), h.startAgent)
	}
}

// readmit adds a lost node to the recovered cluster. All agents restart with the new node list.
func (w *world) readmit(h *host) {
	w.trace("***", "operator readmits %s", h.name)
	n, _ := w.recovery.original.Node(h.name)
	w.settings.Nodes = append(slices.Clone(w.settings.Nodes), n)
	cluster.SortNodes(w.settings.Nodes)
	h.killAgent()
	h.store, h.settingsOverride, h.supersededBy, h.grants = w.store, nil, 0, nil
	w.store.members = append(slices.Clone(w.store.members), h)
	for _, m := range w.store.members {
		m.markFaulted()
		m.killAgent()
		m.startAgent()
	}
}

// watchGenerations starts the parts of the agent that exchange generations with the lost nodes and
// with the shared endpoint.
func (a *agent) watchGenerations() {
	if g := a.h.supersededBy; g != 0 {
		a.n.FenceAsSuperseded(g, a.h.clock())
		a.onSuperseded()
	}
	a.runEvery(a.n.Settings.HeartbeatInterval, a.notifyLostNodes)
	a.runEvery(endpointInterval, a.reconcileEndpoint)
}

// notifyLostNodes sends the highest generation that this node knows to the nodes outside that
// generation. If both sites were recovered, each of them sends its own.
func (a *agent) notifyLostNodes() {
	w, g := a.w, max(a.n.SupersededBy, a.h.store.generation)
	for _, h := range w.nodes {
		if to := h.agent; g != 0 && to != nil && (h.store != a.h.store || a.n.SupersededBy != 0) && w.net.isConnected(a.h.i, h.i) {
			to.runAfter(w.net.delay(a.h.i, h.i), func() {
				if to.n.HandleRecoveryWithoutThisNode(g, h.clock()) {
					to.onSuperseded()
				}
			})
		}
	}
}

// reconcileEndpoint makes a primary update the shared endpoint, which refuses an older epoch.
func (a *agent) reconcileEndpoint() {
	r, record := a.w.recovery, a.n.Cache.Record
	if record.Primary != a.h.name || r.endpointCutOff && slices.Contains(r.majority, a.h) {
		return
	}
	if a.n.FenceIfEndpointShowsRecovery(r.endpointEpoch, a.h.clock()) {
		a.onSuperseded()
	}
	r.endpointEpoch = max(r.endpointEpoch, record.Epoch)
}

func (a *agent) onSuperseded() {
	a.w.trace(string(a.h.name), "superseded by generation %d", a.n.SupersededBy)
	a.h.supersededBy, a.h.persistedEpoch = a.n.SupersededBy, a.n.Cache.NewestEpoch
	a.vote = a.vote.ObserveStore(a.n.Cache.Record, a.n.Cache.Lease)
	a.tick()
}
