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

// ErrDismissed says that this node was removed from its cluster for good.
var ErrDismissed = errors.New("this node was removed from its cluster")

// dismissal is what a node keeps that was removed, so that its agent does not come back.
type dismissal struct {
	Cluster string `json:"cluster"`
	By      string `json:"by"`
	At      string `json:"at"` // RFC 3339
}

// dismissalFile is in the agent's directory. `baton join` moves it away with all others there.
func dismissalFile(c *config.Config) string { return filepath.Join(c.StateDir(), "removed.json") }

// err says what a person can do on the host.
func (d dismissal) err(c *config.Config) error {
	server := "Its server is read-only and follows nobody any more"
	if c.Mode == cluster.ModeObserve {
		server = "Its server was not changed"
	}
	return fmt.Errorf("%w %s at %s, by %s. %s. To clean up: apt-get purge baton. To let the node in again: `baton node add %s=%s` on a node of the cluster, and `baton join` here", ErrDismissed, d.Cluster, d.At, d.By, server, c.Node, c.Self().Address)
}

// wasDismissed returns an error if this node does not belong to the cluster any more.
func wasDismissed(c *config.Config) error {
	var d dismissal
	err := atomicfile.Load(dismissalFile(c), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read whether this node was removed: %w", err)
	}
	return d.err(c)
}

// Where a node that is to leave for good is told to receive nothing more, and that it is
// removed.
const (
	standDownPath = "stand-down"
	dismissPath   = "dismiss"
)

// answerDismissal has this node leave for good when another one says so.
func (a *Agent) answerDismissal(link *peer.Link) {
	link.Handle(letGoPath, peer.JSON(func(ctx context.Context, _ cluster.NodeName, n cluster.NodeName) (int, error) {
		return a.letGo(ctx, n)
	}))
	link.Handle(standDownPath, peer.JSON(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		if a.Config.Mode == cluster.ModeObserve {
			return false, errors.New("it only observes, and does not change its server")
		}
		a.Log.Warn("this node is about to be removed: its server receives nothing more", "by", by, "said", from)
		return true, a.host.executor.InSession(ctx, func(s db.Session) error {
			_, err := s.StopReceiver(ctx)
			return errors.Join(err, s.ReplicaSemiSync(ctx, false))
		})
	}))
	link.Handle(dismissPath, peer.JSON(func(ctx context.Context, from cluster.NodeName, by string) (bool, error) {
		primary, err := askLoop(ctx, a, func(l *loop) cluster.NodeName { return l.Cache.Record.Primary })
		if err != nil {
			return false, err
		}
		if primary == a.Config.Node {
			return false, errors.New("it is the primary: hand the role over first")
		}
		d := dismissal{Cluster: a.Config.Cluster, By: by, At: a.Wall().UTC().Format(time.RFC3339)}
		if err := atomicfile.Save(dismissalFile(a.Config), d); err != nil {
			return false, err
		}
		a.Log.Warn("this node is removed from the cluster", "by", by, "said", from)
		time.AfterFunc(dismissAfter, func() { a.host.end(d.err(a.Config)) })
		return true, nil
	}))
}

// letGoPath is where a node is told that another one's host is gone.
const letGoPath = "let-go"

// letGo ends the connections with a host that is gone. A member of the store that another one is
// removed from waits until all it has written there is sent or given up, for ten seconds with a
// host that has just died; a primary beside it would lose its lease.
func (a *Agent) letGo(ctx context.Context, n cluster.NodeName) (int, error) {
	node, known := a.Config.NodeNamed(n)
	if !known || n == a.Config.Node || a.Config.Store.External() {
		return 0, nil
	}
	return fence.ResetWith(ctx, node.Address, []uint16{uint16(a.Config.Store.PeerPort)})
}

// letGoEverywhere has all nodes do so, as far as they answer.
func (a *Agent) letGoEverywhere(ctx context.Context, n cluster.NodeName) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var asking sync.WaitGroup
	for _, o := range a.Config.Nodes {
		if o.Name == n {
			continue
		}
		asking.Go(func() {
			var ended int
			var err error
			if o.Name == a.Config.Node {
				ended, err = a.letGo(ctx, n)
			} else if a.link != nil {
				err = a.link.Call(ctx, o.Name, letGoPath, n, &ended)
			}
			if err != nil {
				a.Log.Info("connections with a node that is gone may hold the store up", "of", n, "at", o.Name, "err", err)
			}
		})
	}
	asking.Wait()
}

// dismissAfter is what the answer takes to be on its way.
const dismissAfter = 100 * time.Millisecond

// RemoveNode implements api.Agent. Each step is done only if it has not been: whoever was
// interrupted begins anew.
func (a *Agent) RemoveNode(ctx context.Context, n cluster.NodeName, how api.Removal) (api.LeavingNode, error) {
	state := api.LeavingNode{Node: n}
	s, err := a.sharedStore()
	if err != nil {
		return state, unavailable(err)
	}
	if _, in := a.inForce().config.NodeNamed(n); !in {
		return a.removed(ctx, s, state, how)
	}
	if n == a.Config.Node {
		return state, refused(http.StatusConflict, "ask another one, with `baton node remove "+string(n)+"` there", "%s is the node that answers you, and stops when it is removed", n)
	}
	snap, ok := a.live.Snapshot()
	if !ok || snap.World == nil {
		return state, unavailable(errors.New("the agent has only just started and has not read the store yet"))
	}
	plan := decide.PlanRemoval(*snap.World, n, a.voters(ctx, s, n), snap.WorldAt)
	state.Means, state.Against = plan.Means, plan.Objections
	switch {
	case plan.Refused != "":
		return state, refused(http.StatusConflict, "", "%s", plan.Refused)
	case how.DryRun:
		return state, nil
	case len(plan.Objections) > 0 && !how.Force:
		return state, refused(http.StatusConflict, "mend that first, or insist with --force", "%s", plan.Objections[0])
	}

	if state.Waits = a.unsettled(ctx); state.Waits != "" {
		return state, nil
	}
	for _, step := range []func(context.Context, api.Snapshot, cluster.NodeName, bool) (string, error){
		a.standDown, countedOn, a.dismiss, a.endMaintenance} {
		if state.Waits, err = step(ctx, snap, n, how.Force); state.Waits != "" || err != nil {
			return state, err
		}
	}
	if s.member != nil {
		a.letGoEverywhere(ctx, n)
		if err := s.member.Dismiss(ctx, n); err != nil {
			return state, unavailable(err)
		}
	}
	if err := errors.Join(s.ForgetNode(ctx, n), s.DeleteNote(ctx, invitationsKind, string(n))); err != nil {
		return state, unavailable(err)
	}
	state.Waits = "the other nodes are told"
	return state, a.changeNodes(ctx, auth.Of(ctx).Name, string(n)+" is removed", []cluster.NodeName{n},
		func(nodes []config.Node) []config.Node {
			return slices.DeleteFunc(nodes, func(o config.Node) bool { return o.Name == n })
		})
}

// removed is the answer for a node that the configuration does not name: not any more, or not
// yet.
func (a *Agent) removed(ctx context.Context, s *shared, state api.LeavingNode, how api.Removal) (api.LeavingNode, error) {
	open, err := a.invitations(ctx)
	if err != nil {
		return state, unavailable(err)
	}
	if _, invited := open[state.Node]; invited {
		state.Means = []string{"its invitation is withdrawn: it has not joined yet"}
		if how.DryRun {
			return state, nil
		}
		if err := s.DeleteNote(ctx, invitationsKind, string(state.Node)); err != nil {
			return state, unavailable(err)
		}
		state.Removed = true
		return state, nil
	}
	if state.Waits = a.unsettled(ctx); state.Waits != "" {
		return state, nil
	}
	state.Removed = true
	return state, nil
}

// voters are those of the embedded store, with the member of a node.
func (a *Agent) voters(ctx context.Context, s *shared, n cluster.NodeName) decide.StoreMembers {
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

// The steps of a removal. Each says what is waited for; nothing if the next one may follow.

func countedOn(_ context.Context, snap api.Snapshot, n cluster.NodeName, _ bool) (string, error) {
	return decide.WhyStillNeeded(snap.Record, n), nil
}

// isHeard reports whether a node's agent lives.
func isHeard(snap api.Snapshot, n cluster.NodeName) bool {
	f, heard := snap.Facts[n]
	return heard && f.Age <= max(3*snap.Settings.HeartbeatInterval, snap.Settings.AckLeaveTimeout)
}

// standDown has a replica that lives acknowledge nothing more. Its agent is there until nobody
// counts on what it has acknowledged: if the primary dies meanwhile, an election may need it.
func (a *Agent) standDown(ctx context.Context, snap api.Snapshot, n cluster.NodeName, force bool) (string, error) {
	node, _ := snap.Settings.Node(n)
	replica := snap.Facts[n].Value.Server.Replica
	observes := snap.Mode == cluster.ModeObserve || snap.Facts[n].Value.Mode == cluster.ModeObserve
	if !isHeard(snap, n) || node.Role == cluster.WitnessRole || observes || !replica.Started {
		return "", nil
	}
	if snap.Record.MaintenanceOf(n) == nil { // else its agent has it follow again
		return "it is taken out of service", a.maintain(ctx, cluster.RequestMaintenance, n, "it is being removed")
	}
	return a.tell(ctx, n, standDownPath, "its server stops receiving", force), nil
}

// endMaintenance forgets that somebody worked on the node.
func (a *Agent) endMaintenance(ctx context.Context, snap api.Snapshot, n cluster.NodeName, _ bool) (string, error) {
	if snap.Record.MaintenanceOf(n) == nil {
		return "", nil
	}
	return "its maintenance ends", a.maintain(ctx, cluster.RequestMaintenanceEnd, n, "it is removed")
}

func (a *Agent) maintain(ctx context.Context, kind cluster.RequestKind, n cluster.NodeName, why string) error {
	q := cluster.Request{SchemaVersion: cluster.SchemaVersion, ID: string(kind) + "-" + strings.ToLower(rand.Text()[:10]), Kind: kind, Node: n,
		By: auth.Of(ctx).Name, Why: why, At: a.Wall().UTC().Format(time.RFC3339Nano)}
	if err := a.Submit(ctx, q); err != nil {
		return unavailable(err)
	}
	clock.Waited(ctx, submitted)
	return nil
}

// submitted is what a request takes to be carried out, mostly.
const submitted = 300 * time.Millisecond

// dismiss tells a node that it is removed, until its agent has ended. A host that is gone needs
// not be told: nobody answers it any more.
func (a *Agent) dismiss(ctx context.Context, snap api.Snapshot, n cluster.NodeName, force bool) (string, error) {
	if !isHeard(snap, n) {
		return "", nil
	}
	return a.tell(ctx, n, dismissPath, "its agent ends", force), nil
}

// tell has a node do something that is waited for. If it cannot be told and a person insists,
// it goes on without: the member of the store ends, and the agent with it.
func (a *Agent) tell(ctx context.Context, n cluster.NodeName, path, what string, force bool) string {
	if a.link == nil {
		return fmt.Sprintf("stop its agent: systemctl disable --now baton on %s", n)
	}
	var done bool
	call, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	err := a.link.Call(call, n, path, auth.Of(ctx).Name, &done)
	var no peer.Refusal
	switch {
	case errors.As(err, &no):
		return fmt.Sprintf("%s, but: %s", what, no.Why)
	case err == nil:
		clock.Waited(ctx, 2*dismissAfter)
		return what
	case force:
		return ""
	}
	return fmt.Sprintf("%s, or cannot be told to (%v)", what, err)
}

// noticeEvery is how often a node without a store asks whether the others know it.
const noticeEvery = time.Minute

// noticeRemoval tells people why a node has no store that was removed while its host was down:
// the others refuse its certificate. Its server stays closed to clients.
func (a *Agent) noticeRemoval(ctx context.Context) {
	if a.link == nil {
		return
	}
	clock.Every(ctx, noticeEvery, func() {
		silent, err := askLoop(ctx, a, func(l *loop) bool {
			silent, _ := l.hearing.state(clock.Now())
			return silent
		})
		if err != nil || !silent {
			return
		}
		strange := 0
		for _, n := range a.Config.Nodes {
			if n.Name == a.Config.Node {
				continue
			}
			call, cancel := context.WithTimeout(ctx, 2*time.Second)
			var any struct{}
			if errors.Is(a.link.Call(call, n.Name, surroundingsPath, any, &any), peer.ErrStranger) {
				strange++
			}
			cancel()
		}
		if strange > len(a.Config.Nodes)/2 {
			a.Log.Error("most other nodes do not know this one any more: it was removed from the cluster while it was away. Its server stays closed; to clean up: apt-get purge baton. To let it in again: `baton node add` on another node, and `baton join` here", "of", strange)
		}
	})
}
