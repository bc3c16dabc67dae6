package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// shared is the store as the agent uses it.
type shared struct {
	*store.Store
	member  *embed.Member // nil for an external store
	etcd    *store.Etcd
	hearing *hearing
	log     *slog.Logger
	call    time.Duration

	hurry  chan struct{} // it matters now whether the store answers
	forced atomic.Bool

	mu   sync.Mutex
	last string // the last error, for people
}

// openStore starts this node's member of the store, or connects to the store
// that somebody else runs.
func openStore(ctx context.Context, a *Agent) (*shared, error) {
	c := a.Config
	s := &shared{hurry: make(chan struct{}, 1), hearing: a.hearing, log: a.Log, call: a.settings.StoreTimeout}
	if c.Store.External() {
		if err := s.dial(c, a.inForce().passwords.Store.Reveal()); err != nil {
			return nil, err
		}
	} else {
		peers := map[cluster.NodeName]netip.AddrPort{}
		for _, n := range c.Nodes {
			peers[n.Name] = c.Peer(n)
		}
		m, err := embed.Start(ctx, embed.Options{
			Cluster: c.Cluster, Self: c.Node, Peers: peers, DataDir: c.StoreDir(), RunDir: c.RunDir,
			CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key, Heartbeat: c.Store.Heartbeat, Election: c.Store.Election, Log: a.Log,
		})
		if err != nil {
			return nil, err
		}
		s.member, s.etcd = m, m.Backend()
	}

	s.Store = store.New(s.etcd, c.Cluster, store.Options{})
	return s, nil
}

// dial connects to an external store.
func (s *shared) dial(c *config.Config, password string) error {
	o := store.DialOptions{Endpoints: c.Store.Endpoints, User: c.Store.User, Password: password,
		Silence: c.Timing.Pace / 2}
	if t := c.Store.TLS; t != (config.TLS{}) {
		var err error
		if o.TLS, err = pki.Files(t).Client(); err != nil {
			return fmt.Errorf("external store: %w", err)
		}
	}
	var err error
	if s.etcd, err = store.Dial(o); err != nil {
		return err
	}
	return nil
}

// follow hands everything that changes in the store to the loop.
func (s *shared) follow(ctx context.Context, post func(event)) {
	for b := range s.Watch(ctx, 0) {
		if b.Err != nil {
			s.note(b.Err)
		}
		now := clock.Now()
		post(func(l *loop) { l.sawBatch(b, now) })
	}
}

// listen reads the lease key whenever the store has been quiet for as long as a
// living primary renews. The answer proves that the store is alive; the lack of
// one, that nothing can be concluded from its silence.
func (s *shared) listen(ctx context.Context, post func(event)) {
	for next := range clock.Rounds(ctx, s.hurry) {
		every := s.hearing.every()
		next.Reset(clock.UntilTick(every / 2))
		if !s.forced.Swap(false) && s.hearing.quiet(clock.Now()) < every {
			continue
		}
		call, cancel := context.WithTimeout(ctx, s.call)
		seen, err := s.ReadLease(call)
		cancel()
		if err != nil && ctx.Err() == nil {
			s.note(err)
			s.hearing.missed()
			post(func(*loop) {})
			continue
		}

		now := clock.Now()
		s.hearing.heard(now)
		post(func(l *loop) {
			if seen.Rev != 0 && seen.Err == nil {
				l.sawLease(seen.Value, seen.Rev, now)
			}
		})
	}
}

// ask has the store asked now.
func (s *shared) ask() {
	s.forced.Store(true)
	signal(s.hurry)
}

// watchMember ends the agent when this node's member of the store has ended: a
// full disk, or the others have removed it.
func (s *shared) watchMember(ctx context.Context, fail context.CancelCauseFunc) {
	if s.member == nil {
		return
	}
	select {
	case <-ctx.Done():
	case <-s.member.Done():
		fail(fmt.Errorf("this node's member of the store has ended: %w", s.member.Err()))
	}
}

func (s *shared) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = err.Error()
}

// looks says how the store looks, for people.
func (s *shared) looks(ctx context.Context, nodes []config.Node) (api.Store, cluster.StoreFact) {
	status, err := s.etcd.Status(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return api.Store{Detail: err.Error()}, cluster.StoreFact{}
	}
	looks := api.Store{Members: len(status.Members), Healthy: status.Healthy()}
	if s.member != nil {
		looks.Leader = cluster.NodeName(status.Leader)
	}
	for _, a := range status.Alarms {
		looks.Detail = strings.TrimSpace(looks.Detail + " " + a.Member + " raises " + a.Kind)
	}
	return looks, storeFactOf(status, nodes)
}

// slowDisk says how the disk of this node's own member is slow, or nothing.
func (s *shared) slowDisk() string {
	if s.member == nil {
		return ""
	}
	return s.member.SlowDisk()
}

func (s *shared) swap(ctx context.Context, w swapOf) (cluster.Revision, error) {
	if w.key != nil {
		return s.SwapKeepers(ctx, w.prev, *w.lease, w.next, *w.key)
	}
	return s.SwapRecord(ctx, w.prev, w.lease, w.next, w.done...)
}

// writeLease renews the lease or, where voters keep it, takes it.
func (s *shared) writeLease(ctx context.Context, r node.Renewal) (cluster.Revision, error) {
	if r.RewriteRecord != nil {
		return s.SwapKeepers(ctx, r.Record, *r.Key, *r.RewriteRecord, r.Lease)
	}
	if r.Key != nil {
		return s.TakeLease(ctx, r.Record, *r.Key, r.Lease)
	}
	return s.RenewLease(ctx, r.Record, r.Lease)
}

func (s *shared) refuse(ctx context.Context, q cluster.Request) error {
	_, err := s.AnswerRequest(ctx, q)
	return err
}

func (s *shared) putHistory(ctx context.Context, p timeline.NodePart) error {
	b, err := timeline.Encode(p)
	if err != nil {
		return err
	}
	return s.PutHistory(ctx, p.Epoch, p.Node, b)
}

// Parts reads what all nodes told of all epochs that are kept.
func (s *shared) Parts(ctx context.Context) ([]timeline.NodePart, error) {
	stored, err := s.History(ctx)
	if err != nil {
		return nil, err
	}
	var parts []timeline.NodePart
	for _, h := range stored {
		p, err := timeline.Decode(h.Value)
		if err != nil {
			s.log.Warn("read a part of the history", "epoch", h.Epoch, "of", h.Node, "err", err)
			continue
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// leaders are the nodes whose member is to lead the store instead of self's, the best first. Where the store keeps
// the lease it is the primary's: losing another node then never disturbs the renewals. Where the nodes do, it is any
// but the primary's, so that its loss costs no election there; a witness first, whose disk has nothing else to do.
func leaders(r cluster.Record, self cluster.NodeName, s cluster.Settings) (names []cluster.NodeName) {
	if len(r.Voters) == 0 {
		return []cluster.NodeName{r.Primary}
	}
	for _, role := range []cluster.Role{cluster.WitnessRole, cluster.DataRole} {
		for _, n := range s.Nodes {
			if n.Role == role && n.Name != r.Primary && n.Name != self {
				names = append(names, n.Name)
			}
		}
	}
	return names
}

// handLead hands the store's leadership to the first of those nodes whose member answers.
func (s *shared) handLead(ctx context.Context, to []cluster.NodeName) {
	for _, n := range to {
		if s.member == nil || !s.member.IsLeader() {
			return
		}
		// One that does not answer could not take it, and the store would take no
		// writes until that is clear.
		err := s.member.Answers(ctx, n)
		if err == nil {
			err = s.member.MoveLeader(ctx, n)
		}
		if err == nil {
			return
		}
		s.log.Debug("the store's leadership stays", "err", err)
	}
}

func (s *shared) close(ctx context.Context) error {
	err := s.etcd.Close()
	if s.member != nil {
		err = errors.Join(err, s.member.Close(ctx))
	}
	return err
}
