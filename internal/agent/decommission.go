package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ErrNodeRemoved means that this node was permanently removed from its cluster.
var ErrNodeRemoved = errors.New("this node was removed from its cluster")

// removal is saved on a removed node to prevent its agent from starting again.
type removal struct {
	Cluster string `json:"cluster"`
	By      string `json:"by"`
	At      string `json:"at"` // RFC 3339
}

// removalFile returns the path of the removal file in the state directory. `baton join` moves it
// away together with the other files there.
func removalFile(c *config.Config) string { return filepath.Join(c.StateDir(), "removed.json") }

// err returns ErrNodeRemoved with the next steps that the operator can take on this host.
func (d removal) err(c *config.Config) error {
	server := "Its server is read-only and no longer replicates"
	if c.Mode == cluster.ModeObserve {
		server = "Its server was not changed"
	}
	return fmt.Errorf("%w %s at %s, by %s. %s. To clean up: apt-get purge baton. To add the node again: `baton node add %s=%s` on a node of the cluster, and `baton join` here", ErrNodeRemoved, d.Cluster, d.At, d.By, server, c.Node, c.Self().Address)
}

// checkNotRemoved returns an error if this node no longer belongs to the cluster.
func checkNotRemoved(c *config.Config) error {
	var d removal
	err := atomicfile.ReadJSON(removalFile(c), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check whether this node was removed: %w", err)
	}
	return d.err(c)
}

// Peer paths that make a node stop replicating before its removal, and that notify it of the
// removal.
const (
	stopReplicationPath = "stand-down"
	removeNodePath      = "dismiss"
)

// registerRemovalHandlers registers the peer handlers that another node calls to remove a node.
func (a *Agent) registerRemovalHandlers(link *peer.Link) {
	link.Handle(resetStoreConnsPath, peer.JSONHandler(func(ctx context.Context, _ cluster.NodeName, n cluster.NodeName) (int, error) {
		return a.resetStoreConns(ctx, n)
	}))
	link.Handle(stopReplicationPath, peer.JSONHandler(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		if a.Config.Mode == cluster.ModeObserve {
			return false, errors.New("the node is in observe mode and does not change its server")
		}
		a.Log.Warn("this node is about to be removed: stopping replication", "by", by, "said", from)
		return true, a.host.executor.InSession(ctx, func(s db.Session) error {
			_, err := s.StopReceiver(ctx)
			return errors.Join(err, s.SetReplicaSemiSync(ctx, false))
		})
	}))
	link.Handle(removeNodePath, peer.JSONHandler(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		primary, err := queryLoop(ctx, a, func(l *loop) cluster.NodeName { return l.Cache.Record.Primary })
		if err != nil {
			return false, err
		}
		if primary == a.Config.Node {
			return false, errors.New("the node is the primary: run a switchover first")
		}
		d := removal{Cluster: a.Config.Cluster, By: by, At: a.Wall().UTC().Format(time.RFC3339)}
		if err := atomicfile.WriteJSON(removalFile(a.Config), d); err != nil {
			return false, err
		}
		a.Log.Warn("this node was removed from the cluster", "by", by, "said", from)
		time.AfterFunc(removalExitDelay, func() { a.host.stopAgent(d.err(a.Config)) })
		return true, nil
	}))
}

// resetStoreConnsPath is the peer path that makes a node reset its store connections to a lost
// host.
const resetStoreConnsPath = "let-go"

// resetStoreConns resets the store's connections to a lost host. When a member is removed, each
// other member waits until the data that it wrote to that member is sent or times out. That takes
// ten seconds if the host has just died, and a primary on the waiting host would lose its lease.
func (a *Agent) resetStoreConns(ctx context.Context, n cluster.NodeName) (int, error) {
	node, known := a.Config.NodeByName(n)
	if !known || n == a.Config.Node || a.Config.Store.External() {
		return 0, nil
	}
	return fence.ResetPeerConns(ctx, node.Address, []uint16{uint16(a.Config.Store.PeerPort)})
}

// resetStoreConnsOnAllNodes runs resetStoreConns on every node that responds.
func (a *Agent) resetStoreConnsOnAllNodes(ctx context.Context, n cluster.NodeName) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for _, o := range a.Config.Nodes {
		if o.Name == n {
			continue
		}
		wg.Go(func() {
			var ended int
			var err error
			if o.Name == a.Config.Node {
				ended, err = a.resetStoreConns(ctx, n)
			} else if a.link != nil {
				err = a.link.Call(ctx, o.Name, resetStoreConnsPath, n, &ended)
			}
			if err != nil {
				a.Log.Info("failed to reset connections to a lost node; they may block the store", "of", n, "at", o.Name, "err", err)
			}
		})
	}
	wg.Wait()
}

// removalExitDelay gives the response time to be sent before a removed agent exits.
const removalExitDelay = 100 * time.Millisecond

// RemoveNode implements api.Agent. Steps that are already complete are skipped, so an interrupted
// caller can simply call it again.
func (a *Agent) RemoveNode(ctx context.Context, n cluster.NodeName, how api.RemoveNodeOptions) (api.RemovalStatus, error) {
	state := api.RemovalStatus{Node: n}
	s, err := a.joinedStore()
	if err != nil {
		return state, errStoreUnavailable(err)
	}
	if _, in := a.activeConfig().config.NodeByName(n); !in {
		return a.removeUnlistedNode(ctx, s, state, how)
	}
	if n == a.Config.Node {
		return state, newAPIError(http.StatusConflict, "run `baton node remove "+string(n)+"` on another node", "%s is serving this request, and would stop during its own removal", n)
	}
	snap, ok := a.live.Snapshot()
	if !ok || snap.World == nil {
		return state, errStoreUnavailable(errors.New("the agent has only just started and has not read the store yet"))
	}
	plan := decide.PlanRemoval(*snap.World, n, a.storeVoters(ctx, s, n), snap.WorldAt)
	state.Consequences, state.Objections = plan.Means, plan.Objections
	switch {
	case plan.Refused != "":
		return state, newAPIError(http.StatusConflict, "", "%s", plan.Refused)
	case how.DryRun:
		return state, nil
	case len(plan.Objections) > 0 && !how.Force:
		return state, newAPIError(http.StatusConflict, "fix that first, or override it with --force", "%s", plan.Objections[0])
	}

	if state.WaitingFor = a.pendingSettingsRollout(ctx); state.WaitingFor != "" {
		return state, nil
	}
	for _, step := range []func(context.Context, api.Snapshot, cluster.NodeName, bool) (string, error){
		a.stopNodeReplication, awaitAckSetExit, a.stopRemovedAgent, a.endMaintenance} {
		if state.WaitingFor, err = step(ctx, snap, n, how.Force); state.WaitingFor != "" || err != nil {
			return state, err
		}
	}
	if s.member != nil {
		a.resetStoreConnsOnAllNodes(ctx, n)
		if err := s.member.RemoveMember(ctx, n); err != nil {
			return state, errStoreUnavailable(err)
		}
	}
	if err := errors.Join(s.DeleteNodeState(ctx, n), s.DeleteNote(ctx, invitationsKind, string(n))); err != nil {
		return state, errStoreUnavailable(err)
	}
	state.WaitingFor = "notifying the other nodes"
	return state, a.changeNodes(ctx, auth.PrincipalFromContext(ctx).Name, string(n)+" is removed", []cluster.NodeName{n},
		func(nodes []config.Node) []config.Node {
			return slices.DeleteFunc(nodes, func(o config.Node) bool { return o.Name == n })
		})
}

// removeUnlistedNode handles the removal of a node that is not in the configuration, because it was
// already removed or has not joined yet.
func (a *Agent) removeUnlistedNode(ctx context.Context, s *storeClient, state api.RemovalStatus, how api.RemoveNodeOptions) (api.RemovalStatus, error) {
	open, err := a.invitations(ctx)
	if err != nil {
		return state, errStoreUnavailable(err)
	}
	if _, invited := open[state.Node]; invited {
		state.Consequences = []string{"its invitation is revoked: it has not joined yet"}
		if how.DryRun {
			return state, nil
		}
		if err := s.DeleteNote(ctx, invitationsKind, string(state.Node)); err != nil {
			return state, errStoreUnavailable(err)
		}
		state.Removed = true
		return state, nil
	}
	if state.WaitingFor = a.pendingSettingsRollout(ctx); state.WaitingFor != "" {
		return state, nil
	}
	state.Removed = true
	return state, nil
}

// storeVoters counts the voting members of the embedded store, and reports the state of node n's
// member.
func (a *Agent) storeVoters(ctx context.Context, s *storeClient, n cluster.NodeName) decide.StoreMembers {
	var v decide.StoreMembers
	if s.member == nil {
		return v
	}
	all, err := a.StoreMembers(ctx)
	if err != nil {
		return v
	}
	for _, m := range all {
		if m.State != api.MemberVoter {
			continue
		}
		v.Total++
		if m.Error == "" {
			v.Responding++
		}
		if m.Node == n {
			v.IncludesNode, v.NodeResponds = true, m.Error == ""
		}
	}
	return v
}

// The functions below are the steps of a removal. Each returns what the removal is waiting for, or
// "" if the next step may start.

func awaitAckSetExit(_ context.Context, snap api.Snapshot, n cluster.NodeName, _ bool) (string, error) {
	return decide.WhyStillNeeded(snap.Record, n), nil
}

// isAgentAlive reports whether a node's agent has sent a heartbeat recently.
func isAgentAlive(snap api.Snapshot, n cluster.NodeName) bool {
	f, heard := snap.Facts[n]
	return heard && f.Age <= max(3*snap.Settings.HeartbeatInterval, snap.Settings.AckLeaveTimeout)
}

// stopNodeReplication makes a running replica stop receiving and acknowledging. Its agent keeps
// running until the cluster no longer relies on what it acknowledged: if the primary fails
// meanwhile, the election may need it.
func (a *Agent) stopNodeReplication(ctx context.Context, snap api.Snapshot, n cluster.NodeName, force bool) (string, error) {
	node, _ := snap.Settings.Node(n)
	replica := snap.Facts[n].Value.Server.Replica
	observes := snap.Mode == cluster.ModeObserve || snap.Facts[n].Value.Mode == cluster.ModeObserve
	if !isAgentAlive(snap, n) || node.Role == cluster.WitnessRole || observes || !replica.Started {
		return "", nil
	}
	if snap.Record.MaintenanceOf(n) == nil { // without maintenance, its agent would restart replication
		return "putting the node in maintenance mode", a.submitMaintenance(ctx, cluster.RequestMaintenance, n, "it is being removed")
	}
	return a.sendRemovalRequest(ctx, n, stopReplicationPath, "stopping replication on the node", force), nil
}

// endMaintenance ends the node's maintenance mode.
func (a *Agent) endMaintenance(ctx context.Context, snap api.Snapshot, n cluster.NodeName, _ bool) (string, error) {
	if snap.Record.MaintenanceOf(n) == nil {
		return "", nil
	}
	return "ending the node's maintenance mode", a.submitMaintenance(ctx, cluster.RequestMaintenanceEnd, n, "it is removed")
}

func (a *Agent) submitMaintenance(ctx context.Context, kind cluster.RequestKind, n cluster.NodeName, why string) error {
	q := cluster.Request{SchemaVersion: cluster.SchemaVersion, ID: string(kind) + "-" + strings.ToLower(rand.Text()[:10]), Kind: kind, Node: n,
		By: auth.PrincipalFromContext(ctx).Name, Why: why, At: a.Wall().UTC().Format(time.RFC3339Nano)}
	if err := a.Submit(ctx, q); err != nil {
		return errStoreUnavailable(err)
	}
	clock.Sleep(ctx, requestSettleDelay)
	return nil
}

// requestSettleDelay is the time that a request usually takes to be executed.
const requestSettleDelay = 300 * time.Millisecond

// stopRemovedAgent notifies a node of its removal, until its agent has exited. A lost host needs no
// notification, because the other nodes will reject it.
func (a *Agent) stopRemovedAgent(ctx context.Context, snap api.Snapshot, n cluster.NodeName, force bool) (string, error) {
	if !isAgentAlive(snap, n) {
		return "", nil
	}
	return a.sendRemovalRequest(ctx, n, removeNodePath, "stopping the node's agent", force), nil
}

// sendRemovalRequest asks a node to perform a removal step, and returns what the removal is waiting
// for. If the node is unreachable and force is set, the step is skipped: the node's store member
// will stop, and its agent with it.
func (a *Agent) sendRemovalRequest(ctx context.Context, n cluster.NodeName, path, what string, force bool) string {
	if a.link == nil {
		return fmt.Sprintf("stop its agent: systemctl disable --now baton on %s", n)
	}
	var done bool
	call, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := a.link.Call(call, n, path, auth.PrincipalFromContext(ctx).Name, &done)
	var no peer.Refusal
	switch {
	case errors.As(err, &no):
		return fmt.Sprintf("%s, but: %s", what, no.Why)
	case err == nil:
		clock.Sleep(ctx, 2*removalExitDelay)
		return what
	case force:
		return ""
	}
	return fmt.Sprintf("%s: the request failed (%v)", what, err)
}

// removalCheckInterval is how often a node that cannot reach the store checks whether the other
// nodes still know it.
const removalCheckInterval = time.Minute

// watchOwnRemoval logs why the store is unreachable if this node was removed while its host was
// down: the other nodes reject its certificate. Its server stays closed to clients.
func (a *Agent) watchOwnRemoval(ctx context.Context) {
	if a.link == nil {
		return
	}
	clock.RunEvery(ctx, removalCheckInterval, func() {
		silent, err := queryLoop(ctx, a, func(l *loop) bool {
			silent, _ := l.storeLiveness.state(clock.Now())
			return silent
		})
		if err != nil || !silent {
			return
		}
		rejections := 0
		for _, n := range a.Config.Nodes {
			if n.Name == a.Config.Node {
				continue
			}
			call, cancel := context.WithTimeout(ctx, 2*time.Second)
			var any struct{}
			if errors.Is(a.link.Call(call, n.Name, hostInfoPath, any, &any), peer.ErrNotMember) {
				rejections++
			}
			cancel()
		}
		if rejections > len(a.Config.Nodes)/2 {
			a.Log.Error("most other nodes reject this node: it was removed from the cluster while it was down. Its server stays closed to clients; to clean up: apt-get purge baton. To add it again: `baton node add` on another node, and `baton join` here", "of", rejections)
		}
	})
}
