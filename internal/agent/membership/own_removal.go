package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ErrNodeRemoved means that this node was permanently removed from its cluster.
var ErrNodeRemoved = errors.New("this node was removed from its cluster")

// removalInfo is saved on a removed node to prevent its agent from starting again.
type removalInfo struct {
	Cluster string `json:"cluster"`
	By      string `json:"by"`
	At      string `json:"at"` // time of the removal, in RFC 3339 format
}

// toError returns ErrNodeRemoved with the next steps that the operator can take on this host.
func (d removalInfo) toError(c *config.Config) error {
	server := "Its server is read-only and no longer replicates"
	if c.Mode == cluster.ModeObserve || c.IsService() {
		server = cluster.TerminologyFor(c.IsService()).Reword("Its server was not changed")
	}
	return fmt.Errorf("%w %s at %s, by %s. %s. To clean up a host that has no other cluster: NEEDRESTART_SUSPEND=1 apt-get purge baton. To add the node again: `baton node add %s=%s` on a node of the cluster, and `baton join` here", ErrNodeRemoved, d.Cluster, d.At, d.By, server, c.Node, c.LocalNode().Address)
}

// CheckNotRemoved returns an error if this node no longer belongs to the cluster.
func CheckNotRemoved(c *config.Config) error {
	var d removalInfo
	err := atomicfile.ReadJSON(c.RemovalMarkerFile(), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check whether this node was removed: %w", err)
	}
	return d.toError(c)
}

// The paths of two agent-to-agent requests. The first makes a node stop replicating before its
// removal. The second tells the node that it has been removed.
const (
	stopReplicationPath = "stand-down"
	removeNodePath      = "dismiss"
)

// registerRemovalHandlers registers the handlers that another node's agent calls to remove this
// node.
func (m *Manager) registerRemovalHandlers(link PeerLink) {
	link.Handle(stopReplicationPath, peer.JSONHandler(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		if m.opts.Config.Mode == cluster.ModeObserve {
			return false, errors.New("the node is in observe mode and does not change its server")
		}
		m.opts.Log.Warn("this node is about to be removed: stopping replication", "by", by, "said", from)
		return true, m.opts.Agent.StopReplication(ctx)
	}))
	link.Handle(removeNodePath, peer.JSONHandler(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		primary, err := m.opts.Agent.Primary(ctx)
		if err != nil {
			return false, err
		}
		if primary == m.opts.Config.Node {
			return false, errors.New(cluster.TerminologyFor(m.opts.Config.IsService()).Reword("the node is the primary: run a switchover first"))
		}
		d := removalInfo{Cluster: m.opts.Config.Cluster, By: by, At: m.opts.Wall().UTC().Format(time.RFC3339)}
		if err := atomicfile.WriteJSON(m.opts.Config.RemovalMarkerFile(), d); err != nil {
			return false, err
		}
		m.opts.Log.Warn("this node was removed from the cluster", "by", by, "said", from)
		time.AfterFunc(removalExitDelay, func() { m.opts.Agent.Stop(d.toError(m.opts.Config)) })
		return true, nil
	}))
}

// removalExitDelay is how long the agent of a removed node waits before it exits, so that it can
// still send its response.
const removalExitDelay = 100 * time.Millisecond

// removalCheckInterval is how often a node that cannot reach the store checks whether the other
// nodes still accept it as a member.
const removalCheckInterval = time.Minute

// WatchForOwnRemoval detects that this node was removed while its host was down, and logs that as the
// reason why the store is unreachable. The evidence is that most other nodes reject this node's
// certificate. This node's server stays closed to clients.
func (m *Manager) WatchForOwnRemoval(ctx context.Context) {
	if m.link == nil {
		return
	}
	clock.RunEvery(ctx, removalCheckInterval, func() {
		unreachable, err := m.opts.Agent.IsStoreUnreachable(ctx)
		if err != nil || !unreachable {
			return
		}
		rejections := 0
		for _, n := range m.opts.Config.Nodes {
			if n.Name == m.opts.Config.Node {
				continue
			}
			call, cancel := context.WithTimeout(ctx, 2*time.Second)
			if errors.Is(m.opts.Agent.PingPeer(call, n.Name), peer.ErrNotMember) {
				rejections++
			}
			cancel()
		}
		if rejections > len(m.opts.Config.Nodes)/2 {
			m.opts.Log.Error("most other nodes reject this node: it was removed from the cluster while it was down. Its server stays closed to clients; to clean up a host that has no other cluster: NEEDRESTART_SUSPEND=1 apt-get purge baton. To add it again: `baton node add` on another node, and `baton join` here", "of", rejections)
		}
	})
}
