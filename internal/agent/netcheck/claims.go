package netcheck

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/platform/clock"
)

// A claim is another host's for an address that this host has.
type claim struct {
	of   string // the address
	mac  net.HardwareAddr
	node cluster.NodeName // whose it is; empty: no node's, or, with virtual, nobody knows which
	// virtual says that it is made under the link-layer address that moves with the
	// address: all nodes have the same.
	virtual bool
}

// reason is the condition that a claim makes.
func (c claim) reason() cluster.Reason {
	if c.node == "" && !c.virtual {
		return cluster.AddressForeign
	}
	return cluster.AddressDuplicate
}

func (c claim) String() string {
	if c.virtual {
		return fmt.Sprintf("%s is claimed by another host too, under the link-layer address that moves with it (%s)",
			c.of, c.mac)
	}
	if c.node == "" {
		return fmt.Sprintf("%s is claimed by %s too, which is no node of this cluster", c.of, c.mac)
	}
	return fmt.Sprintf("%s is claimed by %s (%s) too", c.of, c.node, c.mac)
}

// rightful reports whether self is who clients are to be led to: of two hosts
// that have an address, the one of the newest epoch stays, and the lease says
// whose that is. The other gives it up.
func rightful(self cluster.NodeName, r cluster.Record, held lease.Lease, now cluster.Instant) bool {
	return r.Primary == self && held.IsValid(r.Epoch, now)
}

// Claims acts upon what happens to this host's addresses from outside. Of two
// hosts that have one, the rightful tells the neighbours again and says who the
// other is; the other resets its clients and drops it.
type Claims struct {
	Node
	Addresses interface {
		Events() <-chan vip.Event
		Reannounce() error
		Drop(context.Context) error
	}
	Reset func(context.Context) (int, error) // the clients' connections
	// Lost is called when somebody has removed an address; due: this host is to have it.
	Lost func(ctx context.Context, address string, due bool)
	// Say is called with a claim, and with nothing once it is over.
	Say func(cluster.Reason, string)
	Log *slog.Logger
}

// Run does so until ctx ends.
func (c *Claims) Run(ctx context.Context) {
	look := time.NewTimer(clock.UntilTick(time.Second))
	defer look.Stop()
	last := map[cluster.Reason]cluster.Instant{}
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-c.Addresses.Events():
			c.Log.Warn("virtual address", "event", e.Kind, "address", e.Address.String(), "mac", e.MAC)
			switch e.Kind {
			case vip.AddressLost:
				record, _ := c.Situation()
				c.Lost(ctx, e.Address.String(), rightful(c.Self, record, c.Held(), clock.Now()))
			case vip.DuplicateSeen:
				if other, ours := c.answer(ctx, e); ours {
					last[other.reason()] = clock.Now()
					c.Say(other.reason(), other.String())
				}
			}

		case <-look.C:
			look.Reset(clock.UntilTick(time.Second))
			for reason, at := range last {
				if clock.Now().Sub(at) >= vip.ClaimLasts {
					delete(last, reason)
					c.Say(reason, "")
				}
			}
		}
	}
}

// answer answers a claim, and reports whether this host is the rightful owner.
func (c *Claims) answer(ctx context.Context, e vip.Event) (other claim, ours bool) {
	record, facts := c.Situation()
	mac := e.MAC.String()
	other = claim{of: e.Address.String(), mac: e.MAC, node: cluster.NodesByMAC(facts)[mac],
		virtual: e.Address.MAC.String() == mac}
	if rightful(c.Self, record, c.Held(), clock.Now()) {
		if err := c.Addresses.Reannounce(); err != nil {
			c.Log.Warn("announce the addresses again", "err", err)
		}
		return other, true
	}

	c.Log.Warn("another host has a virtual address, and this one has no lease for it: dropped here",
		"address", other.of, "by", mac, "node", other.node)
	if _, err := c.Reset(ctx); err != nil { // the resets must leave before the address goes
		c.Log.Warn("reset the clients of a duplicate address", "err", err)
	}
	if err := c.Addresses.Drop(ctx); err != nil {
		c.Log.Error("drop a virtual address that another host has", "err", err)
	}
	return other, false
}
