package clientconn

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/fence/tickle"
)

// maxPauseDuration is the longest time for which new connections are paused. The kernel ends the
// pause even if this agent dies.
const maxPauseDuration = 5 * time.Second

// synRetransmitDelay is the time after which a client's kernel resends an unanswered SYN.
const synRetransmitDelay = time.Second

// Gate is the part of fence.Gate that pauses new connections.
type Gate interface {
	DelayNewConns(ctx context.Context, localAddrs []netip.Addr, maxDelay time.Duration) error
}

// PendingConns pauses the clients that connect to the VIPs during a switchover. The old primary
// does not answer their SYN packets, because it would have to reset those connections later. The
// packets are forwarded to the new primary instead.
type PendingConns struct {
	Scope fence.TrafficScope
	At    []netip.AddrPort
	Gate  func() Gate // returns the firewall gate; if it returns nil, nothing is paused

	mu           sync.Mutex
	synForwarder *tickle.SYNForwarder // nil unless connections are paused
	expiry       *time.Timer
}

// Pause makes all new connections wait.
func (n *PendingConns) Pause(ctx context.Context) error {
	gate := n.Gate()
	if gate == nil || len(n.At) == 0 {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.synForwarder == nil {
		calls, err := tickle.NewSYNForwarder(n.At)
		if err != nil {
			return err
		}
		n.synForwarder, n.expiry = calls, time.AfterFunc(maxPauseDuration, func() { n.takeSYNForwarder().Close() })
	}

	var addresses []netip.Addr
	for _, a := range n.At {
		addresses = append(addresses, a.Addr())
	}
	n.expiry.Reset(maxPauseDuration)
	return gate.DelayNewConns(ctx, addresses, maxPauseDuration)
}

// CountAwaitingLogin counts the new connections on which the client has sent nothing yet.
func (n *PendingConns) CountAwaitingLogin(ctx context.Context, maxAge time.Duration) (int, error) {
	return fence.CountPreLoginConns(ctx, n.Scope, maxAge)
}

// Resume forwards the paused connections to the host that has the VIPs now, which may be this one.
// It returns their number.
func (n *PendingConns) Resume(ctx context.Context) (int, error) {
	calls := n.takeSYNForwarder()
	if calls == nil {
		return 0, nil
	}
	defer func() { go calls.Close() }()
	gateErr := n.Gate().DelayNewConns(ctx, nil, 0)
	ctx, cancel := context.WithTimeout(ctx, synRetransmitDelay)
	defer cancel()
	sent, err := calls.Forward(ctx)
	if err = errors.Join(gateErr, err); err != nil {
		return sent, fmt.Errorf("forward the paused connections: %w", err)
	}
	return sent, nil
}

// takeSYNForwarder returns the forwarder that holds the SYN packets of the paused clients, and
// removes it from PendingConns.
func (n *PendingConns) takeSYNForwarder() *tickle.SYNForwarder {
	n.mu.Lock()
	defer n.mu.Unlock()
	calls := n.synForwarder
	if n.synForwarder = nil; calls != nil {
		n.expiry.Stop()
	}
	return calls
}
