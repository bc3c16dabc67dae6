// Package storereconnect reopens the connections between the members of the embedded store after a
// network outage.
package storereconnect

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// storeReconnector restores this node's connections to one other store member as soon as the
// network between them recovers. TCP retransmits after 200, 600 and 1400 ms. So a network outage of
// 250 ms would block the store for 600 ms, and the lease could expire after the network has
// recovered.
//
// While the store does not respond, storeReconnector repeatedly tries to connect to the member.
// Once that succeeds, it resets the old, stalled connections, and the store opens new ones. Other
// connections are not affected.
type storeReconnector struct {
	node                  cluster.NodeName
	dial                  func(ctx context.Context) error
	resetConns            func(ctx context.Context, idle time.Duration) (int, error)
	unresponsiveFor       func() time.Duration // how long a store response is overdue, plus one poll interval
	unresponsiveThreshold time.Duration        // dialing starts once the store is unresponsive for this long
	dialInterval          time.Duration        // time between two connection attempts
	dialTimeout           time.Duration        // timeout of one connection attempt
	slowDownAfter         time.Duration        // after an outage this long, attempts become less frequent
	log                   *slog.Logger
}

// maxReconnectBackoff is the longest delay between two checks when the member is reachable but the
// store still does not respond.
const maxReconnectBackoff = time.Second

// run monitors the connection to the member until ctx is cancelled.
func (p *storeReconnector) run(ctx context.Context) {
	timer := time.NewTimer(p.unresponsiveThreshold)
	defer timer.Stop()
	backoff := p.dialTimeout
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		wait := p.unresponsiveThreshold - p.unresponsiveFor()
		if wait > 0 {
			backoff = p.dialTimeout
		} else {
			p.probeUntilReachable(ctx)
			wait, backoff = backoff, min(2*backoff, maxReconnectBackoff)
		}
		timer.Reset(max(wait, p.dialInterval))
	}
}

// probeUntilReachable dials the member until an attempt succeeds or the store responds again.
func (p *storeReconnector) probeUntilReachable(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error)
	next := time.NewTimer(0)
	defer next.Stop()
	pending, failed := 0, false // the number of unfinished connection attempts, and whether any has failed
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
			quiet := p.unresponsiveFor()
			if quiet < p.unresponsiveThreshold {
				return
			}
			next.Reset(p.dialInterval)
			if quiet > p.slowDownAfter {
				next.Reset(p.dialTimeout)
			}
			pending++
			all.Go(func() { p.dialOnce(ctx, results) })

		case err := <-results:
			pending--
			if err != nil {
				failed = true
				continue
			}
			// Earlier connection attempts that still have no result were lost in the network.
			p.resetStalledConns(ctx, failed || pending > 1)
			return
		}
	}
}

func (p *storeReconnector) dialOnce(ctx context.Context, results chan<- error) {
	call, cancel := context.WithTimeout(ctx, p.dialTimeout)
	defer cancel()
	err := p.dial(call)
	select {
	case results <- err:
	case <-ctx.Done():
	}
}

// resetStalledConns resets the store connections that are stalled although the member is reachable
// again. If wasDown is true, it also resets idle connections, which may be waiting for the member
// to retransmit.
func (p *storeReconnector) resetStalledConns(ctx context.Context, wasDown bool) {
	idle := time.Duration(0)
	if wasDown {
		idle = p.unresponsiveThreshold
	}
	n, err := p.resetConns(ctx, idle)
	if err != nil {
		p.log.Debug("failed to reset the store's connections", "with", p.node, "err", err)
	}
	if n > 0 {
		p.log.Info("the network to a store member has recovered: reopening its connections", "with", p.node,
			"connections", n, "quiet", p.unresponsiveFor())
	}
}

// Options holds what the reconnectors need from their agent.
type Options struct {
	Config *config.Config
	// Locate returns the current address of a node that can move between hosts.
	Locate func(cluster.NodeName) (netip.Addr, bool)
	// ResponseOverdueBy returns how long a response of the store is overdue.
	ResponseOverdueBy func(now cluster.Instant) time.Duration
	Log               *slog.Logger
}

// Start starts a reconnector for each other member of the embedded store, each with one call of
// start. They run until ctx is cancelled.
func Start(ctx context.Context, o Options, start func(func())) {
	s, self := o.Config.ProtocolSettings(), o.Config.StorePeerAddress(o.Config.LocalNode())
	for _, n := range o.Config.Nodes {
		if n.Name == o.Config.Node {
			continue
		}
		at := func() netip.AddrPort {
			current := n
			if address, isKnown := o.Locate(n.Name); isKnown {
				current.Address = address
			}
			return o.Config.StorePeerAddress(current)
		}
		p := &storeReconnector{
			node: n.Name, log: o.Log, dial: func(ctx context.Context) error { return checkTCPReachable(ctx, at()) },
			resetConns: func(ctx context.Context, idle time.Duration) (int, error) {
				return fence.ResetStalledConns(ctx, at().Addr(), distinctPorts(self.Port(), at().Port()), idle)
			},
			unresponsiveFor:       func() time.Duration { return o.ResponseOverdueBy(clock.Now()) + s.PollInterval() },
			unresponsiveThreshold: s.PollInterval() + s.StoreTimeout/4, dialInterval: max(s.StoreTimeout/4, 10*time.Millisecond), dialTimeout: s.StoreTimeout, slowDownAfter: 2 * s.GracePeriod(),
		}
		start(func() { p.run(ctx) })
	}
}

// distinctPorts returns the two ports without duplicates.
func distinctPorts(x, y uint16) []uint16 {
	if x == y {
		return []uint16{x}
	}
	return []uint16{x, y}
}

// checkTCPReachable returns nil if the address is reachable over TCP. A refused connection also
// proves that the network works.
func checkTCPReachable(ctx context.Context, at netip.AddrPort) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", at.String())
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil
	case err != nil:
		return err
	}
	return conn.Close()
}
