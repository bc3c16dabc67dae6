package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// generationNotice is the message that announces a recovery and the cluster's new generation number.
// Surviving nodes send it to the lost nodes, and a lost node forwards it to the other lost nodes.
type generationNotice struct {
	Generation cluster.Generation `json:"generation"`
	// Members are the nodes of the recovered cluster, sorted. The list is empty if the sender
	// learned of the recovery only from an endpoint or from an external store.
	Members []cluster.NodeName `json:"members,omitempty"`
	// Position is the GTID set of the recovered cluster's primary. It is set only if that primary
	// is the sender.
	Position gtid.Set `json:"position,omitzero"`
	// IsForwarded is true if the sender is itself a lost node.
	IsForwarded bool `json:"forwarded,omitempty"`
}

// generationNoticeResponse is a node's answer to the announcement of a recovery. It describes the
// node's state after the announcement.
type generationNoticeResponse struct {
	Own          generationNotice   `json:"own"` // the generation to which the node belongs
	SupersededBy cluster.Generation `json:"superseded_by,omitempty"`
	Errant       gtid.Set           `json:"errant,omitzero"`
}

// supersedes reports whether the recovery that n announces has replaced the cluster of node self,
// which must then fence itself. own describes the cluster of self. The higher generation number
// wins. Two sides that were recovered independently can have equal numbers only after repeated
// recoveries. The side whose member list sorts last then wins.
func (n generationNotice) supersedes(own generationNotice, self cluster.NodeName) bool {
	if slices.Contains(n.Members, self) {
		return false
	}
	isRival := n.Generation == own.Generation && !n.IsForwarded && len(n.Members) > 0 &&
		!slices.ContainsFunc(n.Members, func(m cluster.NodeName) bool { return slices.Contains(own.Members, m) })
	return n.Generation > own.Generation || isRival && slices.Compare(n.Members, own.Members) > 0
}

func (m *Manager) supersededStateFile() string {
	return filepath.Join(m.opts.Config.StateDir(), "superseded.json")
}

func (m *Manager) loadSupersededState() error {
	if m.journal != nil && m.journal.IsReadmission {
		return nil
	}
	if err := atomicfile.ReadJSON(m.supersededStateFile(), &m.superseded); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("check whether this node was declared lost: %w", err)
	}
	return nil
}

// SupersededBy returns the generation number of the recovered cluster that has left this node out,
// or 0 if no such recovery is known.
func (m *Manager) SupersededBy() cluster.Generation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.superseded.Generation
}

// noticeOfOwnGeneration returns the message that announces this node's own generation number and
// cluster members.
func (m *Manager) noticeOfOwnGeneration() generationNotice {
	c := m.opts.ActiveConfig()
	own := generationNotice{Generation: m.currentGeneration(), Members: c.ProtocolSettings().NodeNames()}
	if snap, _ := m.opts.Snapshot(); snap.Facts[c.Node].Value.ServingEpoch != 0 {
		own.Position = snap.Facts[c.Node].Value.Server.Executed
	}
	return own
}

// Supersede fences this node permanently, because the cluster was recovered without it. g is the
// new generation number, and source says where this node found that number.
func (m *Manager) Supersede(g cluster.Generation, source string) {
	if err := m.fenceAndSaveNotice(generationNotice{Generation: g}, source); err != nil {
		m.opts.Log.Error("failed to record on disk that this node was declared lost", "err", err)
	}
}

// fenceAndSaveNotice fences this node and saves the announcement n on disk, so that the node stays
// fenced after a restart.
func (m *Manager) fenceAndSaveNotice(n generationNotice, source string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isRestarting {
		return nil
	}
	if known := m.superseded; n.Generation > known.Generation || n.Generation == known.Generation && len(n.Members) > len(known.Members) {
		m.opts.Agent.Supersede(n.Generation) // fence before saving, because the disk may be full
		m.opts.Log.Error("this node was declared lost, and the cluster continues without it: fencing it", "generation", n.Generation, "source", source)
		n.Position, n.IsForwarded = gtid.Set{}, true
		m.superseded, m.isUnsaved = n, true
	}
	if !m.isUnsaved {
		return nil
	}
	err := atomicfile.WriteJSON(m.supersededStateFile(), m.superseded)
	m.isUnsaved = err != nil
	return err
}

// checkNotRemoved returns an error if the lost node n was removed from the cluster after this agent
// started. The check is needed because this agent still accepts that node's certificate.
func (m *Manager) checkNotRemoved(n cluster.NodeName) error {
	if !slices.Contains(namesOf(m.opts.ActiveConfig().AllNodes()), n) {
		return fmt.Errorf("node %s was removed from the cluster", n)
	}
	return nil
}

// handleRecoveryNotice handles the announcement of a recovery. It fences this node if the recovered
// cluster has a higher generation number and does not include this node.
func (m *Manager) handleRecoveryNotice(ctx context.Context, from cluster.NodeName, n generationNotice) (generationNoticeResponse, error) {
	c, own := m.opts.ActiveConfig(), m.noticeOfOwnGeneration()
	if err := m.checkNotRemoved(from); err != nil {
		return generationNoticeResponse{}, err
	}
	if j, _ := m.unfinishedRecovery(); j.HasEnteredNewStore && n.supersedes(own, c.Node) {
		// A later recovery has finished without this node, which ends this node's own recovery.
		if err := m.fenceAndSaveNotice(n, string(from)); err != nil {
			return generationNoticeResponse{}, err
		}
		m.logFailure(m.finishRecovery())
	}
	if err := m.checkMayFence(); err != nil {
		return generationNoticeResponse{}, err // the response would reveal this node's generation
	}
	snap, _ := m.opts.Snapshot()
	isJoining := m.opts.SavedEpoch == 0 && (snap.Rev == 0 || snap.Record.Epoch.Generation() >= n.Generation)
	if n.supersedes(own, c.Node) && !(isJoining && n.IsForwarded) {
		if err := m.fenceAndSaveNotice(n, string(from)); err != nil {
			return generationNoticeResponse{}, err
		}
	}
	response := generationNoticeResponse{Own: own, SupersededBy: m.SupersededBy(), Errant: snap.Facts[c.Node].Value.Errant}
	if response.SupersededBy == n.Generation && !n.Position.IsZero() {
		m.findErrantTransactions(ctx, snap.Facts[c.Node].Value, n.Position)
	}
	return response, nil
}

// findErrantTransactions compares this lost node's server with the primary of the recovered
// cluster, so that `baton lost` shows the server's extra transactions before the node is
// readmitted.
func (m *Manager) findErrantTransactions(ctx context.Context, own cluster.Fact, primary gtid.Set) {
	switch reconcile.PlanSupersededServer(own) {
	case reconcile.SupersededWait:
		return
	case reconcile.SupersededStopReplication:
		if err := m.opts.Agent.StopReplication(ctx); err != nil {
			m.opts.Log.Warn("failed to stop replication on this lost node, will retry", "err", err)
		}
		return
	}
	// The two GTID positions are read at different times, so report the difference only if the
	// previous comparison had the same result. Keep what was found earlier: on MariaDB, the primary
	// seems to have these transactions once the server that wrote them writes again.
	errant := own.Server.Executed.Subtract(primary).Union(own.Errant)
	m.mu.Lock()
	isStable := errant.Equal(m.lastErrant)
	m.lastErrant = errant
	m.mu.Unlock()
	if isStable {
		m.opts.Agent.ReportErrantTransactions(errant)
	}
}

// handleReadmit makes this lost node restart with the settings of the recovered cluster.
func (m *Manager) handleReadmit(ctx context.Context, from cluster.NodeName, s config.Shared) (struct{}, error) {
	if err := m.checkNotRemoved(from); err != nil {
		return struct{}{}, err
	}
	if m.SupersededBy() == 0 {
		return struct{}{}, nil // a repeated request: the node is already readmitted
	}
	next, found := config.LoadWithSettings(m.opts.Config.File, s)
	err := found.Err()
	if err == nil {
		err = m.opts.Agent.CheckRestart(ctx, next)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case err != nil:
		return struct{}{}, fmt.Errorf("the agent could not start with the cluster's settings: %w", err)
	case m.isRestarting:
		return struct{}{}, nil // a repeated request: the restart has already begun
	case m.superseded.Generation != s.Recovery.Generation:
		return struct{}{}, fmt.Errorf("generation %d has replaced the cluster of this node, not generation %d", m.superseded.Generation, s.Recovery.Generation)
	}
	return struct{}{}, m.commitAndRestart(&journal{beginRequest: beginRequest{Settings: s}, IsReadmission: true})
}

// IsLeavingGeneration reports whether the cluster was recovered without this node, or this agent is
// about to restart as part of a recovered cluster. In both cases the agent must not save the
// cluster settings that it reads from the store.
func (m *Manager) IsLeavingGeneration() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.superseded.Generation != 0 || m.isRestarting
}
