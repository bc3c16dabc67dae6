// Package readervip answers which of the addresses for readers this host has now, and, on the
// primary, who is given which.
//
// The rule that must not be broken: an address is on one host at a time. Who is not given it
// again gives it up, and if it cannot, its kernel does; only then another one is given it.
// Neither the store nor any decision knows of it, and no switch waits for it.
package readervip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/readers"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// kernelLate is for how long the kernel may have an address after its time: a lifetime is
// whole seconds, rounded up, and the kernel looks for those that are over once a second at
// the most (check_lifetime in net/ipv4/devinet.c; measured: 0.8 s beside another one).
const kernelLate = 2300 * time.Millisecond

// Set is what is done with the addresses on this host.
type Set interface {
	Bind(context.Context, vip.Claim) (vip.BindReport, error)
	DropSome(context.Context, ...netip.Addr) error
	Observe(context.Context) (vip.Observation, error)
	Reannounce() error
}

// Options are what a holder holds, and how it knows and tells.
type Options struct {
	Self      cluster.NodeName
	Agent     string // its incarnation
	Addresses []netip.Addr
	Ports     []uint16 // of the database, whose connections are reset when an address goes
	MaxLag    time.Duration
	OrPrimary bool          // where no replica is well
	Hold      time.Duration // for how long an answer counts
	Settings  cluster.Settings

	Set     Set
	Ask     func(context.Context, cluster.NodeName, readers.AddressRequest) (readers.AddressResponse, error)
	Held    func() lease.Lease
	Members func() vip.Members
	Say     func(Said)
	Log     *slog.Logger
}

// Holder has on this host the addresses for readers that the primary's agent gives it. It asks
// for them again and again; each answer counts for a while from before the question, and the
// kernel ends what is not given again. On the primary it gives them, by a book that it fills
// from those questions (package core/readers), to the replicas that the loop finds to be well.
type Holder struct {
	Options
	every time.Duration
	reset func(context.Context, []netip.AddrPort) (int, error)
	now   func() cluster.Instant
	kick  chan struct{} // this node must give up what it has, or has to say so

	mu      sync.Mutex
	look    outlook
	book    readers.Assignments
	want    map[netip.Addr]cluster.NodeName
	without map[netip.Addr]cluster.Instant // since when an address is on no host
	claimed map[string]cluster.Instant     // by strangers, and when that was heard last
	// until is the end of what was given to this node, as long as no primary was told that
	// it does not have it.
	until map[netip.Addr]cluster.Instant
	// hangUp ends the question that is under way; nil: none is.
	hangUp context.CancelFunc

	// Of the one goroutine that turns.
	seq    uint64
	failed []netip.Addr
	said   Said
}

// New returns a holder that has nothing yet.
func New(o Options) *Holder {
	lasts := lease.SafeWait(max(o.Hold, o.Settings.Lease), o.Settings) + kernelLate
	return &Holder{Options: o, every: o.Hold / 8, reset: fence.ResetAt, now: clock.Now, kick: make(chan struct{}, 1),
		book:    readers.Assignments{GrantDuration: lasts, Nodes: o.Settings.DataNodes(), Self: o.Self},
		claimed: map[string]cluster.Instant{}, until: map[netip.Addr]cluster.Instant{}}
}

// Said is what people are told: what this host has, which stranger uses an address,
// and, on the primary, which address is on no host.
type Said struct {
	Have             []string
	Foreign, Nowhere string
}

// outlook is what one look of the node came to.
type outlook struct {
	at      cluster.Instant
	epoch   cluster.Epoch
	primary cluster.NodeName
	// gives says that this node is the primary, serves, and so gives the addresses.
	gives bool
	// able says that readers may be led here.
	able bool
	well []readers.Candidate
}

// asksOtherwise reports whether what was asked at a look before is of no use any more.
func (k outlook) asksOtherwise(before outlook) bool {
	return k.epoch != before.epoch || k.primary != before.primary || k.able != before.able
}

// Look takes in what the node knows now.
func (r *Holder) Look(n *node.Node, in reconcile.Input) {
	look := outlook{at: in.Now, epoch: in.Record.Epoch, primary: in.Record.Primary, gives: reconcile.WhyNotWritable(in) == ""}
	for _, name := range in.Settings.DataNodes() {
		if behind, ok := n.CanServeReads(name, in, r.MaxLag); ok && name != look.primary {
			look.well = append(look.well, readers.Candidate{Name: name, Lag: behind, CaughtUp: behind <= r.MaxLag/2})
			look.able = look.able || name == in.Self
		}
	}
	look.able = look.able || look.gives && r.OrPrimary
	r.tend(look)
}

func (r *Holder) tend(look outlook) {
	r.mu.Lock()
	before := r.look
	r.look = look
	if look.gives && (!before.gives || before.epoch != look.epoch) {
		var own []netip.Addr
		for ip, until := range r.until {
			if until > look.at {
				own = append(own, ip)
			}
		}
		r.book.Reset(look.at, own...)
		r.want, r.without = nil, map[netip.Addr]cluster.Instant{}
	}
	hangUp := r.hangUp
	r.mu.Unlock()

	if hangUp != nil && look.asksOtherwise(before) {
		hangUp() // it may be a dead host that was asked, and what is here has to be given up now
	}
	if before.able && !look.able || before.gives != look.gives {
		select {
		case r.kick <- struct{}{}:
		default:
		}
	}
}

// Run asks, and does what the answers say, until ctx ends.
func (r *Holder) Run(ctx context.Context) {
	for next := range clock.Rounds(ctx, r.kick) {
		// What it has given up, another one can have once that is said.
		for gaveUp := r.turn(ctx); gaveUp && ctx.Err() == nil; {
			gaveUp = r.turn(ctx)
		}
		next.Reset(r.every)
	}
}

// turn asks once, and reports whether an address was given up then.
func (r *Holder) turn(ctx context.Context) (gaveUp bool) {
	r.mu.Lock()
	look := r.look
	r.mu.Unlock()
	if look.at == 0 {
		return false // the loop has not looked yet, and an agent before this one may have had some
	}

	has, err := r.here(ctx)
	if err != nil {
		// Who does not ask is given nothing, and what it has ends.
		r.Log.WarnContext(ctx, "look at the addresses for readers", "err", err)
		return false
	}
	if !look.able && len(has) > 0 {
		r.Log.InfoContext(ctx, "readers are not led here any more", "addresses", has)
		has = r.giveUp(ctx, has)
	}

	r.seq++
	asked := r.now()
	answer, err := r.petition(ctx, look, readers.AddressRequest{Epoch: look.epoch, Agent: r.Agent, Seq: r.seq,
		Bound: has, Failed: r.failed, Unable: !look.able})
	foreign := ""
	switch {
	case err != nil:
		r.Log.DebugContext(ctx, "ask for addresses for readers", "of", look.primary, "err", err)
	default:
		r.failed = nil
		if !look.able {
			break
		}
		surplus := slices.DeleteFunc(slices.Clone(has), func(ip netip.Addr) bool {
			return slices.Contains(answer.Addresses, ip)
		})
		gaveUp = len(surplus) > len(r.giveUp(ctx, surplus))
		foreign = r.take(ctx, answer.Addresses, asked.Add(r.Hold))
	}
	r.tell(ctx, look, foreign)
	return gaveUp
}

// petition asks the primary, which may be this node.
func (r *Holder) petition(ctx context.Context, look outlook, q readers.AddressRequest) (readers.AddressResponse, error) {
	if look.primary == r.Self {
		return r.Answer(r.Self, q)
	}
	r.mu.Lock()
	maps.DeleteFunc(r.until, func(ip netip.Addr, _ cluster.Instant) bool { return !slices.Contains(q.Bound, ip) })
	r.mu.Unlock()
	if look.primary == "" {
		return readers.AddressResponse{}, errors.New("there is no primary")
	}
	ctx, cancel := context.WithTimeout(ctx, r.Hold/2)
	defer cancel()
	r.mu.Lock()
	if r.look.asksOtherwise(look) {
		r.mu.Unlock()
		return readers.AddressResponse{}, errors.New("it is not to be asked any more")
	}
	r.hangUp = cancel
	r.mu.Unlock()
	answer, err := r.Ask(ctx, look.primary, q)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hangUp = nil
	return answer, err
}

// Answer is what the primary says to a node that asks, itself included.
func (r *Holder) Answer(from cluster.NodeName, q readers.AddressRequest) (readers.AddressResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if !r.look.gives || q.Epoch != r.look.epoch || now.Sub(r.look.at) > r.Hold || !r.Held().IsValid(r.look.epoch, now) {
		return readers.AddressResponse{}, fmt.Errorf("%s does not serve as primary of epoch %d", r.Self, q.Epoch)
	}
	if !r.book.RecordRequest(from, q, now) {
		return readers.AddressResponse{}, fmt.Errorf("a newer question of %s was answered already", from)
	}
	if from == r.Self {
		// From now on others may be given what this node says it does not have: should
		// it begin anew soon, it must not take that for its own.
		maps.DeleteFunc(r.until, func(ip netip.Addr, _ cluster.Instant) bool { return !slices.Contains(q.Bound, ip) })
	}

	well := slices.DeleteFunc(slices.Clone(r.look.well), func(n readers.Candidate) bool { return !r.book.IsAvailable(n.Name, now) })
	var otherwise cluster.NodeName
	if r.OrPrimary {
		otherwise = r.Self
	}
	barred := func(n cluster.NodeName, ip netip.Addr) bool { return r.book.IsBarred(n, ip, now) }
	r.want = readers.Assign(r.Addresses, well, otherwise, r.book.Holders(now), barred)
	return r.book.Grant(from, r.want, now), nil
}

// here are the addresses that this host has, by what its kernel says.
func (r *Holder) here(ctx context.Context) (ips []netip.Addr, err error) {
	o, err := r.Set.Observe(ctx)
	if err != nil {
		return nil, err
	}
	for _, a := range o.Addresses {
		if a.Present {
			ips = append(ips, a.IP)
		}
	}
	return ips, nil
}

// giveUp resets the clients of addresses and drops those. It returns what it could not drop.
func (r *Holder) giveUp(ctx context.Context, ips []netip.Addr) (left []netip.Addr) {
	if len(ips) == 0 {
		return nil
	}
	var at []netip.AddrPort
	for _, ip := range ips {
		for _, port := range r.Ports {
			at = append(at, netip.AddrPortFrom(ip, port))
		}
	}

	// The resets must leave before the address goes.
	if n, err := r.reset(ctx, at); err != nil {
		r.Log.WarnContext(ctx, "reset readers before their address goes", "err", err)
	} else if n > 0 {
		r.Log.InfoContext(ctx, "readers reset before their address goes", "count", n)
	}

	if err := r.Set.DropSome(context.WithoutCancel(ctx), ips...); err != nil {
		r.Log.WarnContext(ctx, "give up addresses for readers", "err", err)
		return ips
	}
	return nil
}

// take binds what was given, and says which stranger has one of them.
func (r *Holder) take(ctx context.Context, ips []netip.Addr, until cluster.Instant) (foreign string) {
	if len(ips) == 0 {
		return ""
	}
	r.mu.Lock()
	for _, ip := range ips {
		r.until[ip] = until
	}
	r.mu.Unlock()
	report, err := r.Set.Bind(ctx, vip.Claim{Until: until, Of: ips, Members: r.Members()})
	if err != nil && ctx.Err() == nil {
		r.Log.WarnContext(ctx, "take addresses for readers", "err", err)
	}
	for _, a := range report {
		switch a.Outcome {
		case vip.Bound:
			r.Log.InfoContext(ctx, "readers are led here", "address", a.IP, "interface", a.Interface)
		case vip.Foreign:
			foreign = a.Address.String() + " is used by " + a.Owner.String() + ", which is no node of this cluster"
			r.failed = append(r.failed, a.IP)
		case vip.Failed:
			r.failed = append(r.failed, a.IP)
		}
	}
	return foreign
}

// tell says what this host has, which stranger uses an address, and, on the primary,
// which is nowhere.
func (r *Holder) tell(ctx context.Context, look outlook, foreign string) {
	o, err := r.Set.Observe(ctx)
	if err != nil {
		return // said already
	}
	now := r.now()
	said := Said{o.Bound(), cmp.Or(foreign, r.claim(now)), r.nowhere(look, now)}
	if !reflect.DeepEqual(said, r.said) {
		r.said = said
		r.Say(said)
	}
}

// claim is what a stranger was heard to claim not long ago.
func (r *Holder) claim(now cluster.Instant) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.claimed, func(_ string, at cluster.Instant) bool { return now.Sub(at) >= vip.ClaimLasts })
	return strings.Join(slices.Sorted(maps.Keys(r.claimed)), "; ")
}

// nowhere says which addresses have been on no host for longer than it takes to move one.
func (r *Holder) nowhere(look outlook, now cluster.Instant) string {
	if !look.gives {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	holders := r.book.Holders(now)
	var all []string
	for _, ip := range r.Addresses {
		if holders[ip] != "" {
			delete(r.without, ip)
			continue
		}
		since, is := r.without[ip]
		if !is {
			r.without[ip] = now
		}
		switch to := r.want[ip]; {
		case !is || now.Sub(since) <= r.book.GrantDuration:
		case to == "":
			all = append(all, fmt.Sprintf("%s is on no host: no replica is well and at most %s behind", ip, r.MaxLag))
		default:
			all = append(all, fmt.Sprintf("%s is on no host: %s is to have it, and does not take it", ip, to))
		}
	}
	return strings.Join(all, "; ")
}

// Watch answers other hosts that claim the addresses.
func (r *Holder) Watch(ctx context.Context, events <-chan vip.Event) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-events:
			if e.Kind != vip.DuplicateSeen {
				r.Log.WarnContext(ctx, "address for readers", "event", e.Kind, "address", e.Address.String())
				continue
			}
			node := r.Members()[e.MAC.String()]
			r.Log.WarnContext(ctx, "another host claims an address for readers",
				"address", e.Address.String(), "mac", e.MAC.String(), "node", node)
			if err := r.Set.Reannounce(); err != nil {
				r.Log.WarnContext(ctx, "announce the addresses for readers again", "err", err)
			}
			if node == "" && e.MAC.String() != e.Address.MAC.String() {
				r.mu.Lock()
				what := e.Address.String() + " is claimed by " + e.MAC.String() + " too, which is no node of this cluster"
				r.claimed[what] = r.now()
				r.mu.Unlock()
			}
		}
	}
}
