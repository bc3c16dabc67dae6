package fence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// GateState is the current state of the firewall gate in the kernel.
type GateState struct {
	Mode Mode
	// Remaining is how long clients can still pass, or how long their traffic stays paused. It is
	// not set in mode ReadOnly.
	Remaining       time.Duration
	BlockedReplicas []cluster.NodeName // nodes that must not replicate from this server, sorted
	Blocked         []netip.AddrPort   // sources that this host must not replicate from, sorted
	FiltersNodes    bool               // the node filter is on
	// ExpiredAt is when the gate closed because its lease ended. It is 0 if the gate has not closed
	// in that way, or if it uses a leaseTimer, which leaves no trace.
	ExpiredAt cluster.Instant
}

// State reads the firewall gate's state from the kernel, never from a cache. A table that lacks any
// of its chains, hooks or rules is reported as Missing.
func (g *Gate) State(ctx context.Context) (GateState, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	seen, err := g.observe(ctx)
	if err != nil {
		return GateState{}, fmt.Errorf("read firewall gate %s: %w", g.table, err)
	}
	return seen.state(g.cfg.TrafficScope), nil
}

// observedGate is the firewall gate as read from the kernel.
type observedGate struct {
	isComplete   bool // all chains, hooks and rules exist
	filtersNodes bool
	// leaseChainMode is the firewall gate mode that the rules in the nftables chain "until" allow.
	// deadline is when that mode ends.
	leaseChainMode Mode
	deadline       leaseDeadline
	// hasOpenElement is true if the nftables set "open" has its element. If the deadline uses a
	// leaseTimer, the timer's set must have its element too. timeoutLeft is the shorter remaining
	// timeout of these elements, or zero if there is no timeout.
	hasOpenElement bool
	hasTimeout     bool
	timeoutLeft    time.Duration
	// readAtBootClock is the time just before the firewall gate was read, and readAtWallClock is
	// the time just after. With this order, a lease expiry computed from the two is too early
	// rather than too late.
	readAtBootClock     cluster.Instant
	readAtWallClock     time.Time
	ports               []uint16 // the database ports from the configuration
	discoveredPorts     []uint16
	blockedReplicaAddrs []netip.Addr
	blockedSources      []netip.AddrPort
}

// mode returns the effective mode of the firewall gate and its remaining time. The nftables set
// "open" and the chain "until" each allow a mode, and the stricter one applies.
func (s observedGate) mode() (Mode, time.Duration) {
	switch {
	case !s.isComplete:
		return Missing, 0
	case !s.hasOpenElement || s.leaseChainMode == Closed:
		return Closed, 0
	case s.leaseChainMode == ReadOnly && !s.hasTimeout:
		return ReadOnly, 0
	}

	remaining := s.timeoutLeft
	if byWall := s.deadline.wallEnd.Sub(s.readAtWallClock); !s.deadline.wallEnd.IsZero() && (!s.hasTimeout || byWall < remaining) {
		remaining = byWall
	}
	switch {
	case remaining <= 0:
		return Closed, 0
	case s.leaseChainMode == ReadOnly:
		return Leased, remaining // OpenReadOnly never sets a timeout, so treat this as a lease
	}
	return s.leaseChainMode, remaining
}

func (s observedGate) state(scope TrafficScope) GateState {
	mode, remaining := s.mode()
	st := GateState{Mode: mode, Remaining: remaining, BlockedReplicas: s.blockedReplicas(scope), Blocked: slices.Clone(s.blockedSources),
		FiltersNodes: s.filtersNodes}
	slices.SortFunc(st.Blocked, netip.AddrPort.Compare)
	if end := s.deadline.wallEnd; s.leaseChainMode == Leased && !end.IsZero() && end.Before(s.readAtWallClock) {
		st.ExpiredAt = max(s.readAtBootClock.Add(end.Sub(s.readAtWallClock)), 0)
	}
	return st
}

// blockedReplicas returns the nodes that must not replicate from this server: those with at least
// one address in the nftables sets of blocked replicas.
func (s observedGate) blockedReplicas(scope TrafficScope) []cluster.NodeName {
	var nodes []cluster.NodeName
	for _, name := range scope.peerNames() {
		if slices.ContainsFunc(scope.Peers[name], func(a netip.Addr) bool { return slices.Contains(s.blockedReplicaAddrs, a) }) {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// toDesiredState converts the observed firewall gate to the desiredState that produces such a gate.
func (s observedGate) toDesiredState(scope TrafficScope) desiredState {
	mode, remaining := s.mode()
	w := desiredState{mode: mode, blockedReplicas: s.blockedReplicas(scope), blockedSources: s.blockedSources, discoveredPorts: s.discoveredPorts}
	switch mode {
	case Missing:
		w.mode = Closed
	case Leased, RequestsPaused, AllTrafficPaused:
		if s.deadline.timerSet != "" {
			remaining -= maxKernelTick // the kernel counts the remaining time from its last tick
		}
		w.leaseEnd = s.readAtBootClock.Add(remaining)
	}
	return w
}

// matchesDesired reports whether the firewall gate has the desired mode, blocked replicas and
// blocked sources. A gate that has closed because its lease expired also matches.
func (s observedGate) matchesDesired(w desiredState, scope TrafficScope) bool {
	mode, _ := s.mode()
	ended := mode == Closed && (w.mode == Leased || w.mode.isPausingClients()) // the lease expired, or was never renewed
	return (mode == w.mode || ended) && s.filtersNodes == w.nodeFilter.IsOn &&
		slices.Equal(s.blockedReplicas(scope), slices.Sorted(slices.Values(w.blockedReplicas))) &&
		sameElements(s.blockedSources, w.blockedSources)
}

func sameElements[T comparable](a, b []T) bool {
	return len(withItemsAddedOrRemoved(a, b, false)) == 0 && len(withItemsAddedOrRemoved(b, a, false)) == 0
}

// observe reads the whole firewall gate from the kernel. A missing table is not an error.
func (g *Gate) observe(ctx context.Context) (observedGate, error) {
	for pacer := (clock.Pacer{Interval: time.Millisecond, Burst: 100}); ; pacer.Wait(ctx) {
		s, err := g.observeOnce(ctx)
		switch {
		case errors.Is(err, nlconn.ErrDumpInterrupted):
			continue // read again; the loop stops when ctx is done, because each dump checks ctx
		case errors.Is(err, unix.ENOENT):
			return observedGate{}, nil // the table was removed before or during the read
		}
		return s, err
	}
}

func (g *Gate) observeOnce(ctx context.Context) (observedGate, error) {
	boot := clock.Now()
	info, err := findTable(ctx, g.nftConn, g.table)
	if err != nil || !info.present {
		return observedGate{}, err
	}
	s := observedGate{readAtBootClock: boot}
	rules, err := dumpRules(ctx, g.nftConn, g.table)
	if err != nil {
		return s, fmt.Errorf("list the nftables rules: %w", err)
	}
	chains, err := dumpChains(ctx, g.nftConn, g.table)
	if err != nil {
		return s, fmt.Errorf("list the nftables chains: %w", err)
	}
	s.isComplete = info.flags&unix.NFT_TABLE_F_DORMANT == 0 && hasExpectedRules(rules, g.cfg.TrafficScope) && hasExpectedChains(chains)
	s.filtersNodes = slices.ContainsFunc(rules, func(r kernelRule) bool { return r.chain == chainFilterInput })
	s.leaseChainMode, s.deadline = parseLeaseExpiryChain(rules)
	if err := g.readKernelSets(ctx, &s); err != nil {
		return s, fmt.Errorf("list the nftables set elements: %w", err)
	}
	s.readAtWallClock = time.Now()
	return s, nil
}

func (g *Gate) readKernelSets(ctx context.Context, s *observedGate) (err error) {
	each := func(setName string, take func(kernelElement)) {
		if err != nil {
			return
		}
		var all []kernelElement
		all, err = dumpElements(ctx, g.nftConn, g.table, setName)
		for _, e := range all {
			take(e)
		}
	}

	each(gateOpenSet, func(e kernelElement) {
		s.hasOpenElement, s.hasTimeout, s.timeoutLeft = true, e.timeout > 0, e.timeoutLeft
	})
	if s.hasOpenElement && s.deadline.timerSet != "" {
		s.hasOpenElement = false
		each(s.deadline.timerSet, func(e kernelElement) {
			s.hasOpenElement, s.timeoutLeft = true, min(s.timeoutLeft, e.timeoutLeft)
		})
	}
	each(databasePortsSet, func(e kernelElement) {
		switch {
		case len(e.key) != 2:
		case e.comment == commentDiscoveredPort:
			s.discoveredPorts = append(s.discoveredPorts, binary.BigEndian.Uint16(e.key))
		default:
			s.ports = append(s.ports, binary.BigEndian.Uint16(e.key))
		}
	})

	for _, f := range ipFamilies() {
		each(blockedReplicasSet+f.familySuffix, func(e kernelElement) {
			if a, ok := netip.AddrFromSlice(e.key); ok {
				s.blockedReplicaAddrs = append(s.blockedReplicaAddrs, a)
			}
		})
		each(blockedSourcesSet+f.familySuffix, func(e kernelElement) {
			if a, ok := decodeAddrPortKey(e.key, int(f.addrLen)); ok {
				s.blockedSources = append(s.blockedSources, a)
			}
		})
	}

	slices.Sort(s.ports)
	slices.Sort(s.discoveredPorts)
	return err
}

func decodeAddrPortKey(key []byte, addrLen int) (netip.AddrPort, bool) {
	if len(key) < addrLen+2 {
		return netip.AddrPort{}, false
	}
	a, ok := netip.AddrFromSlice(key[:addrLen])
	return netip.AddrPortFrom(a, binary.BigEndian.Uint16(key[addrLen:])), ok
}

// hasExpectedRules reports whether the rules have the expected chains, order, comments and
// expressions. It ignores the chain "until". It also ignores the rules from rulesForResetPackets,
// because only some kernels need them, and the second lookups, which the gate of an older agent lacks.
func hasExpectedRules(got []kernelRule, scope TrafficScope) bool {
	type key struct{ chain, comment, exprs string }
	expected := gateRules(scope)
	byChain := func(chainName string) (want, have []key) {
		for _, r := range expected {
			if r.chain == chainName && r.comment != commentSecondLookup {
				want = append(want, key{r.chain, r.comment, exprNames(r.exprs)})
			}
		}
		for _, r := range got {
			if r.chain == chainName && r.comment != commentResetPackets && r.comment != commentSecondLookup {
				have = append(have, key{r.chain, r.comment, r.exprNameList})
			}
		}
		return want, have
	}

	for _, c := range gateChains() {
		if c.name == chainLeaseEnd {
			continue
		}
		if want, have := byChain(c.name); !slices.Equal(want, have) {
			return false
		}
	}
	return true
}

func hasExpectedChains(got []chain) bool {
	for _, want := range gateChains() {
		if !slices.Contains(got, want) {
			return false
		}
	}
	return true
}

// parseLeaseExpiryChain returns the firewall gate mode and the deadline that the rules in chain
// "until" represent. If the chain has unexpected rules, the mode is Closed.
func parseLeaseExpiryChain(rules []kernelRule) (Mode, leaseDeadline) {
	var until []kernelRule
	for _, r := range rules {
		if r.chain == chainLeaseEnd {
			until = append(until, r)
		}
	}

	same := func(got kernelRule, want rule) bool {
		return got.comment == want.comment && got.exprNameList == exprNames(want.exprs)
	}
	for _, m := range []Mode{ReadOnly, Leased, RequestsPaused, AllTrafficPaused} {
		for _, d := range []leaseDeadline{{}, {timerSet: leaseTimerSetA}, {timerSet: leaseTimerSetB}} {
			if !slices.EqualFunc(until, leaseExpiryRules(m, d), same) {
				continue
			}
			if m == ReadOnly || m == AllTrafficPaused || d.timerSet != "" {
				return m, d
			}
			if end := until[len(until)-1].lastCmpData; len(end) == 8 {
				return m, leaseDeadline{wallEnd: time.Unix(0, int64(binary.BigEndian.Uint64(end)))}
			}
		}
	}
	return Closed, leaseDeadline{}
}
