package netcheck

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/platform/clock"
)

// strayLook is how often a host looks whether it has addresses that are not its own to have.
const strayLook = time.Second

// Shown is for how long people are shown that a host had such an address, or that somebody
// took one from the primary.
const Shown = time.Minute

// Strays takes the virtual addresses from a host that is not the primary: what somebody
// added by hand is in nobody's lease and would stay for ever. What Baton bound itself
// ends by the fence and with the lease.
type Strays struct {
	Node
	Host interface {
		Strays(ips []netip.Addr) ([]vip.Stray, error)
		Remove(vip.Stray) error
	}
	IPs []netip.Addr
	// Fenced says that what Baton bound here is seen to elsewhere.
	Fenced  bool
	Removed func(context.Context, cluster.NodeName) // tells that primary
	Say     func(string)
	Log     *slog.Logger

	shown  map[string]cluster.Instant // what was removed, and when last
	failed string                     // what could not be removed, as it was logged
}

// undue says that a host is not to have the addresses: the record is another one's, who
// leads clients, and this host has no lease. While Baton is paused, a person may move
// them by hand.
func undue(self cluster.NodeName, r cluster.Record, leased bool) bool {
	return r.Phase == cluster.PhaseSteady && r.Primary != "" && r.Primary != self && !leased && r.Paused == nil
}

// leader names who leads clients instead, and in which term; false: this host may.
func (s *Strays) leader() (primary cluster.NodeName, epoch cluster.Epoch, is bool) {
	record, _ := s.Situation()
	held := s.Held()
	return record.Primary, record.Epoch, undue(s.Self, record, held.IsValid(held.Epoch, clock.Now()))
}

// Run looks for them until ctx ends.
func (s *Strays) Run(ctx context.Context) {
	for s.look(ctx, clock.Now()); clock.Waited(ctx, clock.UntilTick(strayLook)); s.look(ctx, clock.Now()) {
	}
}

// look looks once.
func (s *Strays) look(ctx context.Context, now cluster.Instant) {
	var left, gone []string
	primary, epoch, is := s.leader()
	if is {
		var err error
		if left, gone, err = s.remove(); err != nil {
			s.Log.WarnContext(ctx, "look for addresses that are not due here", "err", err)
			return
		}
	}

	why := strings.Join(left, "; ")
	if why != "" && why != s.failed {
		s.Log.ErrorContext(ctx, "a virtual address is not due here, and stays",
			"primary", primary, "epoch", epoch, "err", why)
	}
	s.failed = why

	maps.DeleteFunc(s.shown, func(_ string, at cluster.Instant) bool { return now.Sub(at) >= Shown })
	if len(gone) > 0 {
		s.Log.WarnContext(ctx, "virtual addresses that are not due here were removed: somebody had added them",
			"removed", gone, "primary", primary, "epoch", epoch)
		s.Removed(ctx, primary)
	}

	var text []string
	if why != "" {
		text = append(text, fmt.Sprintf("%s leads clients since epoch %d, and this host cannot give up an address: %s",
			primary, epoch, why))
	}
	for _, what := range gone {
		if s.shown == nil {
			s.shown = map[string]cluster.Instant{}
		}
		what = fmt.Sprintf("%s was here although %s leads clients since epoch %d: removed", what, primary, epoch)
		s.shown[what] = now
	}
	s.Say(strings.Join(append(text, slices.Sorted(maps.Keys(s.shown))...), "; "))
}

func (s *Strays) remove() (left, gone []string, err error) {
	all, err := s.Host.Strays(s.IPs)
	if err != nil {
		return nil, nil, err
	}
	for _, one := range all {
		if one.Marked && s.Fenced {
			continue
		}
		if _, _, is := s.leader(); !is {
			return left, gone, nil // promoted meanwhile
		}
		if err := s.Host.Remove(one); err != nil {
			left = append(left, err.Error())
		} else {
			gone = append(gone, one.String())
		}
	}
	return left, gone, nil
}
