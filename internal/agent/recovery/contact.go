package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/platform/clock"
)

// lostNodeStatus is the state of a lost node, as shown by its response to the latest message about
// the recovery.
type lostNodeStatus string

const (
	contactNone   lostNodeStatus = "does not respond"
	contactFenced lostNodeStatus = "has returned and is fenced"
	contactRival  lostNodeStatus = "was recovered separately and is fenced now; compare the data before you readmit it"
	contactOld    lostNodeStatus = "runs an agent that is too old to be fenced: stop or upgrade it"
)

// Run tells other nodes about a recovery until ctx is cancelled. If this node is a survivor, it
// tells the lost nodes. If the cluster was recovered without this node, it tells the other nodes
// that were left out. It also supervises an unfinished recovery. Run needs neither the store nor
// the main loop.
func (m *Manager) Run(ctx context.Context) {
	if m.link == nil {
		return
	}
	c := m.opts.Config
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { m.repeatChecks(ctx) })
	all.Go(func() {
		m.whileUnfinished(ctx, retryInterval, func(journal) { m.finishIfServing() })
		m.auditDecision(ctx)
	})
	for _, n := range c.AllNodes() {
		if n.Name != c.Node {
			all.Go(func() { m.sendRecoveryNotices(ctx, n.Name) })
		}
	}
	if c.Shared.Recovery.Generation != 0 {
		all.Go(func() { m.watchPostRecoveryState(ctx) })
	}
}

// sendRecoveryNotices tells node n, once per heartbeat interval, that the cluster was recovered
// without n. A survivor keeps telling a lost node. A node that was itself left out of the recovery
// forwards the message until n has received it.
func (m *Manager) sendRecoveryNotices(ctx context.Context, n cluster.NodeName) {
	var forwarded cluster.Generation
	clock.RunEvery(ctx, m.opts.Config.Timing.Beat, func() {
		m.mu.Lock()
		superseded, isUnfinished := m.superseded, m.journal != nil && !m.journal.IgnoresLostNodes
		m.mu.Unlock()
		_, isLost := m.opts.ActiveConfig().LostNodeByName(n)
		switch {
		case isUnfinished:
			// Send nothing: no primary serves here yet, and the recovery may still be abandoned or
			// cancelled.
		case superseded.Generation == 0 && isLost:
			_, _ = m.SendRecoveryNotice(ctx, n) // after an error, the message is sent again in the next heartbeat interval
		case superseded.Generation > forwarded && !slices.Contains(superseded.Members, n):
			if _, err := m.sendRecoveryNotice(ctx, n, superseded); err == nil {
				forwarded = superseded.Generation
			}
		}
	})
}

func (m *Manager) sendRecoveryNotice(ctx context.Context, to cluster.NodeName, n generationNotice) (response generationNoticeResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*m.opts.Config.Timing.Beat)
	defer cancel()
	err = m.link.Call(ctx, to, noticePath, n, &response)
	return response, err
}

// SendRecoveryNotice tells the lost node n that the cluster was recovered without it. It reports
// whether n has fenced itself and waits to be readmitted. If n knows of a later recovery (a higher
// generation), this node fences itself instead.
func (m *Manager) SendRecoveryNotice(ctx context.Context, n cluster.NodeName) (isFenced bool, err error) {
	if err := m.checkMayFence(); err != nil {
		return false, err
	}
	own := m.noticeOfOwnGeneration()
	response, err := m.sendRecoveryNotice(ctx, n, own)
	state := contactNone
	switch {
	case errors.Is(err, peer.ErrUnknownRequest):
		state = contactOld
		m.stopOutdatedAgent(ctx, n)
	case err != nil:
	case response.SupersededBy > own.Generation:
		err = m.fenceAndSaveNotice(generationNotice{Generation: response.SupersededBy}, string(n))
	case response.SupersededBy == 0 && response.Own.supersedes(own, m.opts.Config.Node):
		err = m.fenceAndSaveNotice(response.Own, string(n))
	case response.SupersededBy != 0 && response.Own.Generation != 0 && !slices.Contains(response.Own.Members, m.opts.Config.Node):
		state = contactRival
	case response.SupersededBy != 0:
		state = contactFenced
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if state != contactNone && state != m.contacts[n] {
		m.opts.Log.Warn("a lost node responds", "lost", n, "state", state)
	}
	m.contacts[n] = state
	if err == nil {
		m.errantOf[n] = response.Errant
	}
	return state == contactFenced || state == contactRival, err
}

// stopOutdatedAgent stops the agent of a lost node if its version is too old to understand a
// recovery. It sends the same request as `baton node remove`. A primary refuses that request, but
// can no longer renew its lease once the other lost nodes' agents have exited.
func (m *Manager) stopOutdatedAgent(ctx context.Context, n cluster.NodeName) {
	var done bool
	if err := m.link.Call(ctx, n, "dismiss", "baton recover", &done); err != nil {
		m.opts.Log.Debug("failed to stop the old agent of a lost node", "lost", n, "err", err)
	}
}

// SendSettings sends the current cluster settings to the fenced node n, which then restarts as a
// member of the recovered cluster.
func (m *Manager) SendSettings(ctx context.Context, n cluster.NodeName) error {
	ctx, cancel := context.WithTimeout(ctx, inspectionTimeout)
	defer cancel()
	return m.link.Call(ctx, n, readmitPath, m.opts.ActiveConfig().Shared, &struct{}{})
}

// restoreRetryInterval is the delay before Baton tries again to restore the settings that a
// recovery has relaxed.
const restoreRetryInterval = 10 * time.Second

// watchPostRecoveryState runs after a recovery. On the primary, it reports the nodes that are still
// lost and the settings that the recovery has relaxed. It restores those settings once no node is
// lost and all replicas replicate from the primary.
func (m *Manager) watchPostRecoveryState(ctx context.Context) {
	var reported string
	var reportedErrant map[cluster.NodeName]gtid.Set
	var restoreErr error
	var retryAt cluster.Instant
	clock.RunEvery(ctx, m.opts.Config.Timing.Beat, func() {
		c := m.opts.ActiveConfig()
		snap, _ := m.opts.Snapshot()
		detail, relaxed := "", c.Shared.Recovery.Relaxed
		if snap.Record.Primary == c.Node {
			if len(c.LostNodes) == 0 && len(relaxed) > 0 && m.opts.Clock.Now() >= retryAt && areAllReplicasHealthy(api.NewStatus(snap)) {
				originals := map[string]string{}
				for _, r := range relaxed {
					originals[r.Key] = r.Original
				}
				_, restoreErr = m.opts.Settings.ChangeSettings(ctx, "baton", api.SettingsChangeRequest{Set: originals, Why: "all lost nodes are back"})
				retryAt = m.opts.Clock.Now().Add(restoreRetryInterval)
			}
			detail = m.describePostRecoveryState(restoreErr)
		}
		if errant := m.errantOnLostNodes(); detail != reported || !maps.EqualFunc(errant, reportedErrant, gtid.Set.Equal) {
			reported, reportedErrant = detail, errant
			m.opts.Agent.ReportLostNodes(detail, errant)
		}
	})
}

func (m *Manager) errantOnLostNodes() map[cluster.NodeName]gtid.Set {
	r := m.opts.ActiveConfig().Shared.Recovery
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.errantOf, func(n cluster.NodeName, errant gtid.Set) bool { return errant.IsZero() || !r.IsLost(n) })
	return maps.Clone(m.errantOf)
}

func areAllReplicasHealthy(st api.Status) bool {
	return st.Phase == cluster.PhaseSteady && st.Rejoin == nil && len(st.Acks.Members) > 0 && !slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool {
		state, _ := st.ObserveReplica(n).Assess(cluster.NoLagLimit)
		return n.CanLag() && state != cluster.ReplicaStateHealthy
	})
}

// describePostRecoveryState describes the nodes that are still lost and the settings that are still
// relaxed after a recovery. It returns "" if there are none.
func (m *Manager) describePostRecoveryState(restoreErr error) string {
	c := m.opts.ActiveConfig()
	var parts []string
	m.mu.Lock()
	for _, n := range c.LostNodes {
		if n.IsHosted() {
			parts = append(parts, fmt.Sprintf("%s returns with the second data node", n.Name))
		} else if state, known := m.contacts[n.Name]; known {
			parts = append(parts, fmt.Sprintf("%s %s", n.Name, state))
		} else {
			parts = append(parts, fmt.Sprintf("%s %s", n.Name, contactNone))
		}
	}
	m.mu.Unlock()
	for _, r := range c.Shared.Recovery.Relaxed {
		parts = append(parts, fmt.Sprintf("%s is %s instead of %s", r.Key, r.Value, r.Original))
	}
	if restoreErr != nil && len(c.Shared.Recovery.Relaxed) > 0 {
		parts = append(parts, "restoring the settings failed: "+strings.Join(strings.Fields(restoreErr.Error()), " "))
	}
	return strings.Join(parts, "; ")
}
