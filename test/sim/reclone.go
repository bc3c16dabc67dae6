package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

const recloneInProgress = "its data is a copy that is not finished"

// reclone replaces the local server's data with a copy from the donor. As in production, a failed copy
// ends the rejoin and keeps the old data, and a restarted agent continues after the data was swapped.
func (a *agent) reclone(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	h, result := a.h, &cluster.RejoinResult{ID: s.RequestID}
	finished := node.StepResult{Rejoin: &node.RejoinState{Finished: result}}
	if h.unfinishedReclone != s.RequestID {
		if err := a.installCopy(ctx, s); ctx.Err() != nil {
			return node.StepResult{}, ctx.Err()
		} else if err != nil {
			result.Failed = err.Error()
			return finished, nil //nolint:nilerr // the result reports the failure
		}
	}
	hostTime{a}.Sleep(context.Background(), a.w.randomDuration(200*ms, time.Second))
	h.srv.start()
	h.unfinishedReclone = ""
	a.n.SetUnfinishedReclone("")
	a.w.reach(RecloneCompleted, h)
	_, _ = a.awaitObservation(ctx)
	return finished, nil
}

// installCopy copies the donor's committed transactions, stops the local server and swaps the data.
func (a *agent) installCopy(ctx context.Context, s reconcile.Step) error {
	w, h, donor := a.w, a.h, a.w.hostByName(s.Node).srv
	if err := (firewall{a}).UnblockReplicationSources(ctx, s.Node); err != nil {
		return err
	}
	incarnation := donor.incarnation
	hostTime{a}.Sleep(ctx, w.randomDuration(100*ms, 2*time.Second))
	switch r := a.n.Cache.Record; {
	case ctx.Err() != nil:
		return ctx.Err()
	case !donor.isResponsive() || donor.incarnation != incarnation || !w.net.isConnected(h.i, donor.h.i):
		return errors.New("the donor does not respond")
	case w.isMySQL() && (!h.srv.isResponsive() || w.isBlockedByGate(h, donor.h)):
		return errors.New("the clone plugin cannot connect to the donor")
	case r.RejoinOf(h.name) == nil || r.Rejoin.ID != s.RequestID || r.MayElectionNeedDataOf(h.name):
		return errors.New("the cluster record changed during the copy")
	}
	w.checkRecloneTarget(h)
	a.checkDiscardedWrites(h.srv.log)
	h.unfinishedReclone, h.pendingRewind = s.RequestID, nil
	a.n.SetUnfinishedReclone(recloneInProgress)
	h.markFaulted()
	h.srv.replaceData(donor, donor.committedLog())
	return nil
}

// committedLog returns the log up to the first commit that waits for an acknowledgement.
func (s *server) committedLog() []txn {
	if len(s.pendingCommits) > 0 {
		return s.log[:s.pendingCommits[0].index]
	}
	return s.log
}

// replaceData stops the server and gives it a new data directory with the given part of the donor's log.
func (s *server) replaceData(donor *server, log []txn) {
	s.trace("recloned from %s", donor.h.name)
	s.up, s.stopping, s.pendingCommits, s.replica = false, false, nil, replicaState{}
	s.log, s.historyID = slices.Clone(log), donor.historyID
	s.dataDirID++
	s.resetLogCache()
	if s.w.isMySQL() {
		s.initMySQLDataDir()
	}
}

// checkRecloneTarget checks that no election depends on the data that a reclone replaces.
func (w *world) checkRecloneTarget(h *host) {
	if w.isInAckQuorum(h) {
		w.reportViolation("the data of %s is replaced, but an election would rely on it: %+v", h.name, w.store.record.value.Quorums)
	}
}

// isInAckQuorum reports whether the stored record names the node in an ack quorum. It does not use
// package cluster, so that a bug there cannot also affect the checks.
func (w *world) isInAckQuorum(h *host) bool {
	for _, q := range w.store.record.value.Quorums {
		if q.Primary == h.name || slices.Contains(q.Members, h.name) {
			return true
		}
	}
	return false
}
