package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// listenAPI opens the socket on which people administer the cluster.
func (a *Agent) listenAPI() (net.Listener, error) { return api.Listen(a.Config.Socket()) }

// serveAPI answers on the socket until ctx ends.
func (a *Agent) serveAPI(ctx context.Context, l net.Listener) {
	if err := a.people.Serve(ctx, l); err != nil && ctx.Err() == nil {
		a.Log.Error("serve the API", "err", err)
	}
}

// newPeople is the API of this agent, for the socket and for those who ask over the network.
func (a *Agent) newPeople() *api.Server {
	return api.NewServer(api.Options{Public: public.Handler(a.Config.Cluster, &a.window, clock.Now, a.Log),
		Live: a.live, Agent: a, Rejoins: a, Shares: a, Notes: notes{a}, Now: a.Wall, Log: a.Log})
}

// notes are those of the store, once this node has joined it. It implements auth.Notes.
type notes struct{ *Agent }

// within does something with the store, for as long as a person waits.
func (n notes) within(ctx context.Context, do func(context.Context, *shared) error) error {
	s, err := n.sharedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	return do(ctx, s)
}

// Notes reads all of a kind.
func (n notes) Notes(ctx context.Context, kind string) (all map[string][]byte, err error) {
	err = n.within(ctx, func(ctx context.Context, s *shared) error {
		all, err = s.Notes(ctx, kind)
		return err
	})
	return all, err
}

// PutNote writes one.
func (n notes) PutNote(ctx context.Context, kind, name string, value []byte, keep int) error {
	return n.within(ctx, func(ctx context.Context, s *shared) error { return s.PutNote(ctx, kind, name, value, keep) })
}

// TakeNote deletes one, for the first who does.
func (n notes) TakeNote(ctx context.Context, kind, name string) error {
	return n.within(ctx, func(ctx context.Context, s *shared) error { return s.TakeNote(ctx, kind, name) })
}

// DeleteNote deletes one.
func (n notes) DeleteNote(ctx context.Context, kind, name string) error {
	return n.within(ctx, func(ctx context.Context, s *shared) error { return s.DeleteNote(ctx, kind, name) })
}

// peopleWait is how long a person waits for a store that does not answer.
const peopleWait = 3 * time.Second

// Submit writes a request into the store. It implements api.Agent.
func (a *Agent) Submit(ctx context.Context, q cluster.Request) error {
	if a.Config.Mode == cluster.ModeObserve {
		return errors.New("this node runs in mode observe and asks for nothing: ask another node")
	}
	s, err := a.sharedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	_, err = s.PutRequest(ctx, q)
	return err
}

// Refuse implements api.Agent.
func (a *Agent) Refuse(ctx context.Context, q cluster.Request) error {
	s, err := a.sharedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	if _, err = s.AnswerRequest(ctx, q); errors.Is(err, store.ErrLost) {
		return &api.Error{Status: http.StatusConflict, Message: "request " + q.ID + " is no longer pending", Mend: "see `baton status`"}
	}
	return err
}

// sharedStore returns the store, once this node has joined it.
func (a *Agent) sharedStore() (*shared, error) {
	a.joined.Lock()
	defer a.joined.Unlock()
	if a.store == nil {
		return nil, errors.New("this node has not joined the store yet: the first time, it waits for the agents of all nodes")
	}
	return a.store, nil
}

// Parts implements api.Agent.
func (a *Agent) Parts(ctx context.Context) ([]timeline.NodePart, error) {
	s, err := a.sharedStore()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	return s.Parts(ctx)
}

// Forget removes a refused request that has been read.
func (a *Agent) Forget(ctx context.Context, id string) error {
	s, err := a.sharedStore()
	if err != nil {
		return err
	}
	return s.DeleteRequest(ctx, id)
}

// For how long after a switch the nodes may add to the history, and how often it
// is read at other times.
const (
	historyGrows  = 30 * time.Second
	historyAnyway = time.Minute
)

// externalEvery is how often the members of an external store are asked how they fare. Thousands of
// agents may do that.
const externalEvery = 15 * time.Second

// watchStore looks at the store from outside of what is stored: who leads it,
// and which switch was the last one. The whole history is read for that, so only
// when it may have grown: nodes add to it for a while after a switch.
func (a *Agent) watchStore(ctx context.Context) {
	var epoch cluster.Epoch
	var grows, read, asked cluster.Instant
	var looks api.Store
	var members cluster.StoreFact
	clock.Every(ctx, 2*time.Second, func() {
		call, cancel := context.WithTimeout(ctx, time.Second)
		if a.store.member != nil || looks.Members == 0 || clock.Now().Sub(asked) >= externalEvery {
			looks, members = a.store.looks(call, a.Config.Nodes)
			asked = clock.Now()
		}
		looks, members := looks, members // for the loop, which reads it later
		if a.store.member != nil {
			if _, err := a.store.member.AdmitLearners(call); err != nil {
				a.Log.Debug("a new member of the store has no vote yet", "err", err)
			}
		}
		cancel()
		r, _ := a.loop.situation.get()
		now := clock.Now()
		if r.Epoch != epoch || r.Phase != cluster.PhaseSteady {
			epoch, grows = r.Epoch, now.Add(historyGrows)
		}
		var last *api.LastSwitch
		if now <= grows || now.Sub(read) >= historyAnyway {
			last, read = a.lastSwitch(ctx), now
		}
		a.post(func(l *loop) {
			l.storeLooks, l.Node.Store = looks, members
			l.Conditions.Set(cluster.StoreDegraded, degraded(looks))
			l.Conditions.Set(cluster.StoreSlow, a.store.slowDisk())
			if last != nil {
				l.lastSwitch, l.lastRead = last, now
			}
			r := l.Cache.Record
			if byNodes := len(r.Voters) > 0; r.Phase == cluster.PhaseSteady && looks.Leader == l.Self && byNodes == (r.Primary == l.Self) {
				go a.store.handLead(ctx, leaders(r, l.Self, l.Settings))
			}
		})
	})
}

// toldBy is how long after a switch all nodes have surely told their part of it: they
// write it twice a second.
const toldBy = time.Second

// outage is for how long nobody could write in the switch that led to the present term;
// nil before the history tells.
func (l *loop) outage() *time.Duration {
	if s := l.lastSwitch; s != nil && s.Epoch == l.Cache.Record.Epoch && l.Cache.Record.Phase == cluster.PhaseSteady &&
		l.lastRead.Sub(l.Cache.PhaseStartedAt) > toldBy {
		took := s.Took.D()
		return &took
	}
	return nil
}

// degraded says that members of the store are missing; nothing if none is, or if
// nobody knows: then this node's renewals say enough.
func degraded(looks api.Store) string {
	if looks.Members == 0 || looks.Healthy >= looks.Members {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%d of %d members of the store are well %s",
		looks.Healthy, looks.Members, looks.Detail))
}

// lateLasts is how long a late renewal is shown.
const lateLasts = time.Minute

// renewalLate shows that a renewal came late, until there has been none for a
// while.
func (a *Agent) renewalLate(detail string) {
	seq := a.lates.Add(1)
	a.post(func(l *loop) { l.Conditions.Set(cluster.RenewalLate, detail) })
	time.AfterFunc(lateLasts, func() {
		if a.lates.Load() == seq {
			a.post(func(l *loop) { l.Conditions.Set(cluster.RenewalLate, "") })
		}
	})
}

// lastSwitch reads the newest switch of the history; nil if there is none.
func (a *Agent) lastSwitch(ctx context.Context) *api.LastSwitch {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := a.store.Parts(ctx)
	if err != nil {
		return nil
	}
	switches := timeline.Switches(parts)
	if len(switches) == 0 {
		return nil
	}
	all := make([]api.LastSwitch, 0, len(switches))
	for _, s := range switches {
		all = append(all, api.LastOf(s))
	}
	slices.SortStableFunc(all, func(x, y api.LastSwitch) int { return cmp.Compare(y.Epoch, x.Epoch) })
	a.window.switches.Store(&all)
	return &all[0]
}
