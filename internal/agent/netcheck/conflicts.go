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

// vipOwnershipClaim describes another host that claims, by ARP or NDP, a VIP that this host has.
type vipOwnershipClaim struct {
	address string // the VIP that the other host claims
	mac     net.HardwareAddr
	node    cluster.NodeName // the node that claims the VIP; empty if unknown or not a node
	// virtualMAC means that the other host uses the MAC address that moves with the VIP. All nodes
	// share that address, so it does not identify the host.
	virtualMAC bool
}

// conditionReason returns the reason code of the condition that reports this conflict.
func (c vipOwnershipClaim) conditionReason() cluster.Reason {
	if c.node == "" && !c.virtualMAC {
		return cluster.AddressOnUnmanagedHost
	}
	return cluster.AddressDuplicate
}

func (c vipOwnershipClaim) String() string {
	if c.virtualMAC {
		return fmt.Sprintf("%s is also claimed by another host, with the VIP's virtual MAC address (%s)",
			c.address, c.mac)
	}
	if c.node == "" {
		return fmt.Sprintf("%s is also claimed by %s, which is not a node of this cluster", c.address, c.mac)
	}
	return fmt.Sprintf("%s is also claimed by %s (%s)", c.address, c.node, c.mac)
}

// ownsVIPs reports whether self is the legitimate owner of the VIPs: the primary that holds the
// lease of the latest epoch. If two hosts have a VIP, the owner keeps it and the other removes it.
func ownsVIPs(self cluster.NodeName, r cluster.Record, held lease.Lease, now cluster.Instant) bool {
	return r.Primary == self && held.IsValid(r.Epoch, now)
}

// VIPConflictHandler reacts when another host claims one of this host's VIPs, or a VIP is removed
// from outside Baton. If two hosts have a VIP, the legitimate owner announces it again and reports
// the conflict. The host that is not the owner resets its client connections and removes the VIP.
type VIPConflictHandler struct {
	Node
	Addresses interface {
		Events() <-chan vip.Event
		Reannounce() error
		Drop(context.Context) error
	}
	ResetClients func(context.Context) (int, error) // resets the client connections
	// MayDefend reports whether this host may announce a VIP against another host's claim.
	MayDefend func(ctx context.Context, claimant cluster.NodeName, hasVirtualMAC bool) bool
	// OnLost is called when a VIP was removed from this host. The argument due is true if the VIP
	// should still be bound here.
	OnLost func(ctx context.Context, address string, due bool)
	// SetCondition is called with a description when another host claims a VIP, and with "" when
	// that conflict has ended.
	SetCondition func(cluster.Reason, string)
	Log          *slog.Logger
}

// Run handles VIP events until ctx is cancelled.
func (c *VIPConflictHandler) Run(ctx context.Context) {
	expiry := time.NewTimer(clock.TimeUntilNextTick(time.Second))
	defer expiry.Stop()
	last := map[cluster.Reason]cluster.Instant{}
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-c.Addresses.Events():
			c.Log.Warn("unexpected VIP event", "event", e.Kind, "address", e.Address.String(), "mac", e.MAC)
			switch e.Kind {
			case vip.AddressLost:
				record, _ := c.ClusterState()
				c.OnLost(ctx, e.Address.String(), ownsVIPs(c.Self, record, c.HeldLease(), c.Clock.Now()))
			case vip.DuplicateSeen:
				if other, ours := c.handleClaim(ctx, e); ours {
					last[other.conditionReason()] = c.Clock.Now()
					c.SetCondition(other.conditionReason(), other.String())
				}
			}

		case <-expiry.C:
			expiry.Reset(clock.TimeUntilNextTick(time.Second))
			for reason, at := range last {
				if c.Clock.Now().Sub(at) >= vip.ClaimTTL {
					delete(last, reason)
					c.SetCondition(reason, "")
				}
			}
		}
	}
}

// handleClaim responds to another host that claims a VIP, and reports whether this host is the
// legitimate owner.
func (c *VIPConflictHandler) handleClaim(ctx context.Context, e vip.Event) (other vipOwnershipClaim, isOwner bool) {
	record, facts := c.ClusterState()
	mac := e.MAC.String()
	other = vipOwnershipClaim{address: e.Address.String(), mac: e.MAC, node: cluster.NodesByMAC(facts)[mac],
		virtualMAC: e.Address.MAC.String() == mac}
	if ownsVIPs(c.Self, record, c.HeldLease(), c.Clock.Now()) {
		if !c.MayDefend(ctx, other.node, other.virtualMAC) {
			c.Log.Warn("the cluster may have been recovered without this node: not announcing the VIPs again", "node", other.node)
		} else if err := c.Addresses.Reannounce(); err != nil {
			c.Log.Warn("failed to announce the VIPs again", "err", err)
		}
		return other, true
	}

	c.Log.Warn("another host has a VIP for which this host holds no lease: removing it here",
		"address", other.address, "by", mac, "node", other.node)
	if _, err := c.ResetClients(ctx); err != nil { // reset the clients before the VIP is removed
		c.Log.Warn("failed to reset the clients of a duplicate VIP", "err", err)
	}
	if err := c.Addresses.Drop(ctx); err != nil {
		c.Log.Error("failed to remove a duplicate VIP", "err", err)
	}
	return other, false
}
