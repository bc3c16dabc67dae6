package bgp

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/osrg/gobgp/v4/api"
	gobgp "github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/osrg/gobgp/v4/pkg/server"

	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/platform/clock"
)

// neighborState holds the BFD state of a neighbour and the last reason why its BGP session was
// down.
type neighborState struct {
	reason *sessionDownReason // why the session was last down

	// BFD state, guarded by the speaker's lock.
	bfdState      bfd.State
	lastBFDChange bfd.StateChange
}

// isBFDEnabled reports whether BFD is enabled for the neighbour.
func (n Neighbor) isBFDEnabled() bool { return n.BFD.Interval > 0 }

// runBFD runs the BFD sessions. When the path to a neighbour fails, it sends the neighbour's
// address on pathFailed. If BFD cannot start on this host, runBFD retries. In the meantime, routers
// detect failures only with the BGP hold timer.
func (s *Speaker) runBFD(ctx context.Context, pathFailed chan<- netip.Addr) {
	var peers []bfd.Peer
	for _, n := range s.options.Neighbors {
		if n.isBFDEnabled() {
			peers = append(peers, bfd.Peer{Address: n.Address, Local: n.LocalAddress, Settings: n.BFD})
		}
	}

	for len(peers) > 0 && ctx.Err() == nil {
		err := bfd.Run(ctx, peers, s.log, func(at netip.Addr, c bfd.StateChange) { s.onBFDChange(ctx, at, c, pathFailed) })
		if err == nil {
			return
		}
		s.log.WarnContext(ctx, "failed to run BFD", "err", err)
		s.setRunError(err)
		if clock.Sleep(ctx, retryDelay) {
			s.setRunError(nil)
		}
	}
}

func (s *Speaker) setRunError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server != nil {
		s.runErr = err
	}
}

func (s *Speaker) onBFDChange(ctx context.Context, neighbor netip.Addr, c bfd.StateChange, pathFailed chan<- netip.Addr) {
	s.withNeighborState(neighbor, func(l *neighborState) { l.bfdState, l.lastBFDChange = c.To, c })
	switch {
	case c.To == bfd.Up:
		s.log.InfoContext(ctx, "BFD session with a router is up", "neighbour", neighbor)
	case c.From == bfd.Up:
		s.log.WarnContext(ctx, "BFD session with a router is down", "neighbour", neighbor, "because", c.Diagnostic.String())
		if c.PeerAdminDown {
			return // AdminDown does not mean a path failure (RFC 5882, section 3.2)
		}
		select {
		case pathFailed <- neighbor:
		case <-ctx.Done():
		}
	}
}

// toGoBGPPeer converts a neighbour to a GoBGP peer. BGP graceful restart is never enabled. With
// graceful restart, a router would keep the route after this host's speaker has stopped, and would
// keep sending clients to this host.
func (s *Speaker) toGoBGPPeer(n Neighbor) *api.Peer {
	hold := uint64(n.HoldTime / time.Second)
	p := &api.Peer{
		Conf: &api.PeerConf{NeighborAddress: n.Address.String(), PeerAsn: n.AS, AuthPassword: n.Password},
		Timers: &api.Timers{Config: &api.TimersConfig{HoldTime: hold, KeepaliveInterval: max(hold/3, 1),
			ConnectRetry: 1, IdleHoldTimeAfterReset: 1}},
		Transport: &api.Transport{RemotePort: uint32(n.port())},
	}

	if n.LocalAddress.IsValid() {
		p.Transport.LocalAddress = n.LocalAddress.String()
	}
	switch {
	case n.TTLSecurity:
		p.TtlSecurity = &api.TtlSecurity{Enabled: true, TtlMin: uint32(255 - n.Hops)}
	case n.Hops > 0:
		p.EbgpMultihop = &api.EbgpMultihop{Enabled: true, MultihopTtl: uint32(n.Hops + 1)}
	}

	for _, f := range n.announceableFamilies(s.options) {
		family := &api.Family{Afi: api.Family_Afi(f.Afi()), Safi: api.Family_Safi(f.Safi())}
		p.AfiSafis = append(p.AfiSafis, &api.AfiSafi{Config: &api.AfiSafiConfig{Enabled: true, Family: family},
			PrefixLimits: &api.PrefixLimit{Family: family, MaxPrefixes: maxPrefixes}})
	}
	return p
}

func (n Neighbor) port() int {
	if n.Port == 0 {
		return gobgp.BGP_PORT
	}
	return n.Port
}

// resetSession restarts the session with a neighbour by removing and adding the peer. GoBGP's own
// reset is slower, and may close the next session instead of the current one.
func (s *Speaker) resetSession(ctx context.Context, neighbor netip.Addr) {
	if !s.removeSession(ctx, neighbor) {
		return
	}
	s.withNeighborState(neighbor, func(l *neighborState) {
		l.reason.set("the session was closed because BFD detected a failure: " + l.lastBFDChange.Diagnostic.String())
	})
	s.addSession(ctx, neighbor)
}

// removeSession closes the session with a neighbour and discards all routes received from it.
func (s *Speaker) removeSession(ctx context.Context, neighbor netip.Addr) bool {
	b, err := s.runningServer()
	if err == nil {
		err = b.DeletePeer(ctx, &api.DeletePeerRequest{Address: neighbor.String()})
	}
	if err != nil {
		s.log.WarnContext(ctx, "failed to close a BGP session", "neighbour", neighbor, "err", err)
	}
	return err == nil
}

// addSession starts a session with a neighbour whose session was removed.
func (s *Speaker) addSession(ctx context.Context, neighbor netip.Addr) {
	b, err := s.runningServer()
	i := slices.IndexFunc(s.options.Neighbors, func(n Neighbor) bool { return n.Address == neighbor })
	if err == nil {
		err = b.AddPeer(ctx, &api.AddPeerRequest{Peer: s.toGoBGPPeer(s.options.Neighbors[i])})
	}
	if err != nil {
		s.log.WarnContext(ctx, "failed to restart a BGP session", "neighbour", neighbor, "err", err)
	}
}

// restartSessionsAfterHoldDown restarts the sessions that were closed because the router sent too
// many routes, once FloodHoldDown has passed.
func (s *Speaker) restartSessionsAfterHoldDown(ctx context.Context, heldDown map[netip.Addr]<-chan time.Time) {
	for at, due := range heldDown {
		select {
		case <-due:
			delete(heldDown, at)
			s.withNeighborState(at, func(l *neighborState) { l.reason.unfreeze() })
			s.addSession(ctx, at)
		default:
		}
	}
}

// withNeighborState calls do with the neighbour's state under the lock, if the neighbour is known.
func (s *Speaker) withNeighborState(at netip.Addr, do func(*neighborState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.neighbors[at]; l != nil {
		do(l)
	}
}

// runningServer returns the GoBGP server, or an error that explains why it is not running.
func (s *Speaker) runningServer() (*server.BgpServer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server == nil {
		return nil, s.runErr
	}
	return s.server, nil
}

// listSessions returns the current state of all BGP sessions, by neighbour address.
func (s *Speaker) listSessions() (map[netip.Addr]*api.Peer, error) {
	b, err := s.runningServer()
	if err != nil {
		return nil, err
	}
	all := map[netip.Addr]*api.Peer{}
	err = b.ListPeer(context.Background(), &api.ListPeerRequest{}, func(p *api.Peer) {
		if a, err := netip.ParseAddr(p.GetConf().GetNeighborAddress()); err == nil {
			all[a] = p
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the BGP sessions: %w", err)
	}
	return all, nil
}

func isEstablished(p *api.Peer) bool {
	return p.GetState().GetSessionState() == api.PeerState_SESSION_STATE_ESTABLISHED
}

// isFamilyNegotiated reports whether the neighbour accepts announcements of the address family.
func isFamilyNegotiated(p *api.Peer, f gobgp.Family) bool {
	for _, c := range p.GetState().GetRemoteCap() {
		if m := c.GetMultiProtocol().GetFamily(); m != nil && m.GetAfi() == api.Family_Afi(f.Afi()) &&
			m.GetSafi() == api.Family_Safi(f.Safi()) {
			return true
		}
	}
	return false
}

const (
	// routeWarnThreshold is the number of received routes above which the router is reported as
	// misconfigured. This host needs no routes from it.
	routeWarnThreshold = 1000
	// maxPrefixes is the limit of received routes per address family. It is needed because GoBGP
	// stores even rejected routes, at up to 1 KB each, and the agent's memory is locked in RAM.
	maxPrefixes = 10_000
)

// checkNeighbor returns the problem with a neighbour's session, or nil if it is healthy.
func (s *Speaker) checkNeighbor(n Neighbor, p *api.Peer) error {
	label := fmt.Sprintf("neighbour %s (AS %d, we are AS %d)", n.Address, n.AS, s.options.AS)
	s.mu.Lock()
	l := s.neighbors[n.Address]
	path, change := bfd.Down, bfd.StateChange{}
	if l != nil {
		path, change = l.bfdState, l.lastBFDChange
	}
	s.mu.Unlock()
	if !isEstablished(p) {
		cause := ""
		if l != nil {
			cause = l.reason.get()
		}
		if cause == "" {
			return fmt.Errorf("%s has no session yet", label)
		}
		return fmt.Errorf("%s has no session: %s", label, cause)
	}

	if n.isBFDEnabled() && path != bfd.Up {
		if path == bfd.Init {
			return fmt.Errorf("%s: BFD is coming up: the router has not received packets from this host yet", label)
		}
		if change == (bfd.StateChange{}) {
			return fmt.Errorf("%s: BFD has never been up: check that the router has BFD enabled for this host", label)
		}
		return fmt.Errorf("%s: BFD is down: %s", label, change.Diagnostic)
	}

	for _, f := range n.announceableFamilies(s.options) {
		if !isFamilyNegotiated(p, f) {
			return fmt.Errorf("%s does not accept %s: activate this address family for this host on the router", label, f)
		}
	}

	received := uint64(0)
	for _, f := range p.GetAfiSafis() {
		received += f.GetState().GetReceived()
	}
	if received > routeWarnThreshold {
		return fmt.Errorf("%s sends %d routes, which use memory and are not needed on this host: configure the router to send none",
			label, received)
	}
	return nil
}
