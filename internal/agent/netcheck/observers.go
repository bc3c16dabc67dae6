package netcheck

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// How often the other nodes are asked what they see: soon again at first and while
// something is amiss, and slowly ever after.
const (
	soon = time.Second
	slow = 15 * time.Second
)

// Wait is for how long another node is waited for.
const Wait = 3 * time.Second

// Options are what observers are asked about, and how.
type Options struct {
	Node
	Others []cluster.NodeName
	IPs    []netip.Addr
	Own    netip.Addr // this node's, which does not move
	Ask    func(ctx context.Context, of cluster.NodeName, q Question) (Seen, error)
	Homes  func() (map[netip.Addr]vip.Home, error)
	// Hear begins to hear the echoes that come to those addresses with those tokens.
	Hear     func(ips []netip.Addr, tokens []string) (Ear, error)
	Announce func([]netip.Addr) error
	// Say is called with what lasts; nothing does when it is empty.
	Say      func(map[cluster.Reason]string)
	Timeline *timeline.Recorder
	Log      *slog.Logger
}

// Ear hears the echoes that come to this host.
type Ear interface {
	Came(ctx context.Context, token string, ip netip.Addr) bool
	Close()
}

// Observers are the other nodes, which look at the virtual addresses of this one for as long
// as it leads clients.
type Observers struct {
	Options
	last   term // the loop's own
	orders chan term
}

// New returns observers that are asked nothing yet.
func New(o Options) *Observers { return &Observers{Options: o, orders: make(chan term, 1)} }

// term is one in which this node leads clients.
type term struct {
	epoch cluster.Epoch // 0: it does not
	// previous is gone, or about to give the addresses up: it is asked last.
	previous cluster.NodeName
}

// Tend is called with every look of the loop, and only says when they are to look.
func (o *Observers) Tend(in reconcile.Input) {
	var now term
	if reconcile.IsServingVIPs(in) && in.Record.Phase != cluster.PhaseHandoff { // there, the next one is looked at
		now = term{in.Record.Epoch, in.Record.Previous}
	}
	if now == o.last {
		return
	}

	o.last = now
	select {
	case <-o.orders: // nobody has taken the one before yet
	default:
	}
	o.orders <- now // only this sends: there is room
}

// Run does what Tend asks for until ctx ends.
func (o *Observers) Run(ctx context.Context) {
	var watching sync.WaitGroup
	stop := context.CancelFunc(func() {})
	for {
		select {
		case <-ctx.Done():
			watching.Wait()
			stop()
			return
		case now := <-o.orders:
			stop()
			watching.Wait()
			if now.epoch != 0 {
				var watch context.Context
				watch, stop = context.WithCancel(ctx)
				watching.Go(func() { o.watch(watch, now) })
			}
		}
	}
}

// watch has the others look again and again until ctx ends. The first look, and what
// came of announcing again, are on the timeline, but for the node that was primary
// before unless there is no other.
func (o *Observers) watch(ctx context.Context, t term) {
	defer o.Say(nil)
	var before amiss
	again := clock.Backoff{First: soon, Longest: slow}
	for n := 0; ; n++ {
		nodes := o.Others
		if n == 0 {
			nodes = slices.DeleteFunc(slices.Clone(nodes), func(n cluster.NodeName) bool { return n == t.previous })
		}
		told := n == 0 || n <= 3 && len(before.what) > 0
		own, looks := o.look(ctx, nodes, func(of cluster.NodeName) bool {
			return told && of != t.previous || n == 1 && len(o.Others) == 1
		})
		if ctx.Err() != nil {
			return
		}

		now := own.judge(looks)
		o.mend(ctx, before, now)
		o.Say(lasting(before, now))

		if (len(now.what) > 0) != (len(before.what) > 0) {
			again.Reset()
		}
		before = now
		if !clock.Waited(ctx, again.Pause()) {
			return
		}
	}
}

// mend tells the neighbours again where the addresses are that some of them do not find
// here.
func (o *Observers) mend(ctx context.Context, before, now amiss) {
	if len(now.astray) == 0 {
		if len(before.astray) > 0 {
			o.Log.InfoContext(ctx, "the virtual addresses are seen where they are again")
		}
		return
	}

	level := slog.LevelWarn
	if now.String() == before.String() {
		level = slog.LevelDebug // it has been said
	}
	o.Log.Log(ctx, level, "the virtual addresses are not seen as they should be: announced again",
		"amiss", now.String())
	if err := o.Announce(now.astray); err != nil {
		o.Log.WarnContext(ctx, "announce the addresses again", "err", err)
	}
}

// look asks nodes, all at the same time, what they see.
func (o *Observers) look(ctx context.Context, nodes []cluster.NodeName,
	told func(cluster.NodeName) bool) (mine, []looked) {
	_, facts := o.Situation()
	own := mine{self: o.Self, own: o.Own, owners: cluster.NodesByMAC(facts), servers: byServer(facts)}
	var err error
	if own.homes, err = o.Homes(); err != nil {
		o.Log.WarnContext(ctx, "look where the addresses are here", "err", err)
		return own, nil
	}

	tokens := make([]string, len(nodes))
	for i := range tokens {
		tokens[i] = rand.Text()
	}
	heard, err := o.Hear(append(slices.Clone(o.IPs), o.Own), tokens)
	if err != nil {
		o.Log.DebugContext(ctx, "nobody is asked for echoes", "err", err)
		tokens, heard = make([]string, len(nodes)), nil
	} else {
		defer heard.Close()
	}

	var all sync.WaitGroup
	looks := make([]looked, len(nodes))
	for i, n := range nodes {
		all.Go(func() {
			var span *timeline.Running
			if told(n) {
				span = o.Timeline.Begin(timeline.SeenFrom(n), "")
			}
			call, cancel := context.WithTimeout(ctx, Wait)
			defer cancel()
			l := &looks[i]
			l.by = n
			q := vip.Question{IPs: o.IPs, Token: tokens[i], Control: o.Own}
			l.Seen, l.err = o.Ask(call, n, Question{q, told(n)})
			l.came = o.came(ctx, l.Lookups, heard, tokens[i])
			span.End(own.told(*l))
		})
	}
	all.Wait()
	return own, looks
}

// byServer says whose server has an id. Who has not read its own yet says 0.
func byServer(facts map[cluster.NodeName]cluster.Fact) map[uint32]cluster.NodeName {
	all := map[uint32]cluster.NodeName{}
	for n, f := range facts {
		if f.Server.ID != 0 {
			all[f.Server.ID] = n
		}
	}
	return all
}

// earWait is for how long an echo is waited for whose answer has come back already: it
// came to this host before, and may not have been read yet.
const earWait = 300 * time.Millisecond

// came says to which addresses an echo of one node has come: none if it sent none.
func (o *Observers) came(ctx context.Context, lookups []vip.Lookup, heard Ear, token string) map[netip.Addr]bool {
	var came map[netip.Addr]bool
	wait, cancel := context.WithTimeout(ctx, earWait)
	defer cancel()
	for _, s := range lookups {
		if s.Routed == nil || heard == nil {
			continue
		}
		if came == nil {
			came = map[netip.Addr]bool{o.Own: heard.Came(wait, token, o.Own)}
		}
		came[s.IP] = heard.Came(wait, token, s.IP)
	}
	return came
}
