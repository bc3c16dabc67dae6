package sim

import (
	"slices"
	"strings"
	"time"
)

// admitsWriters reports whether clients can write to the server of a data node, or reach its service.
func (h *host) admitsWriters() bool {
	if h.svc != nil {
		return h.answersOnVIP()
	}
	return h.srv != nil && acceptsWrites(h)
}

// hasTwoGenerations reports whether the cluster was recovered and some node has not been readmitted.
func (w *world) hasTwoGenerations() bool {
	return w.recovery != nil && slices.ContainsFunc(w.nodes, func(h *host) bool { return h.isData && h.isLost() })
}

// checkOneWriterAcrossGenerations checks that each generation has at most one writer, and that the old
// generation has none after recovery.openUntil.
func (w *world) checkOneWriterAcrossGenerations() {
	old := w.dataNodeNames(func(h *host) bool { return h.isLost() && h.admitsWriters() })
	current := w.dataNodeNames(func(h *host) bool { return !h.isLost() && h.admitsWriters() })
	switch {
	case len(old) > 1 || len(current) > 1:
		w.reportViolation("split-brain: %s serve clients", strings.Join(slices.Concat(old, current), " and "))
	case len(old) > 0 && w.now >= w.recovery.openUntil:
		w.reportViolation("split-brain: %s serves clients although the cluster was recovered in generation %d", old[0], w.recovery.generation)
	}
}

// mayLoseInRecovery reports whether baton recover may lose a write that h acknowledges now. In strict
// mode it may not. With across_sites: true it may once the link between the sites has failed. If both
// sites are recovered, the writes of the lower generation are lost in any mode.
func (w *world) mayLoseInRecovery(h *host) bool {
	r, s := w.recovery, h.baseSettings()
	switch {
	case r == nil, s.StrictAcrossSites:
		return false
	case h.store.generation != 0:
		return r.recoversBothSites && !slices.Contains(h.store.members, r.majority[0])
	}
	return !s.AcrossSites || r.linkCutAt != 0
}

// checkRecoveredWrites checks that a primary of the recovered cluster has every acknowledged write
// that the guarantees protect.
func (w *world) checkRecoveredWrites(s *server) {
	for _, v := range w.missingAckedWrites(s) {
		if !v.mayBeLost && !s.h.isLost() {
			w.reportViolation("%s accepts writes after the recovery but lacks write %d, acknowledged by %s at %.6f s",
				s.h.name, v.n, v.ackedBy, time.Duration(v.ackedAt).Seconds())
		}
	}
}

// checkStrictAck checks that in strict mode, another site has a write before h acknowledges it.
func (w *world) checkStrictAck(v *clientWrite, h *host) {
	if !h.baseSettings().StrictAcrossSites || v.isReleased {
		return
	}
	hasWrite := func(log []txn) bool {
		for _, t := range slices.Backward(log) {
			if t.write == v {
				return true
			}
		}
		return false
	}
	if !slices.ContainsFunc(w.nodes, func(o *host) bool {
		return o.srv != nil && o.site != h.site && (hasWrite(o.srv.replica.relay) || hasWrite(o.srv.log))
	}) {
		w.reportViolation("%s acknowledged write %d in strict mode, but no other site has it", h.name, v.n)
	}
}
