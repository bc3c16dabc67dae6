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
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// The minimum and maximum interval at which the other nodes are asked to check the VIPs. The
// interval starts at the minimum and grows to the maximum. It returns to the minimum when a problem
// appears or clears.
const (
	minCheckInterval = time.Second
	maxCheckInterval = 15 * time.Second
)

// RequestTimeout is how long to wait for another node's response.
const RequestTimeout = 3 * time.Second

// Options configures a VIPVerifier.
type Options struct {
	Node
	Others        []cluster.NodeName
	IPs           []netip.Addr
	HostAddr      netip.Addr // this node's fixed address
	RequestCheck  func(ctx context.Context, of cluster.NodeName, q CheckRequest) (CheckResponse, error)
	VIPPlacements func() (map[netip.Addr]vip.BoundLocation, error)
	// ListenForEchoes starts listening for ICMP echo requests that are sent to one of the given
	// addresses and contain one of the given tokens.
	ListenForEchoes func(ips []netip.Addr, tokens []string) (ICMPEchoListener, error)
	Announce        func([]netip.Addr) error
	// SetConditions receives the problems that two consecutive checks have found. An empty map
	// means that there are none.
	SetConditions func(map[cluster.Reason]string)
	Timeline      *timeline.Recorder
	Log           *slog.Logger
}

// ICMPEchoListener detects the echo requests that reach this host.
type ICMPEchoListener interface {
	WaitForEchoRequest(ctx context.Context, token string, ip netip.Addr) bool
	Close()
}

// VIPVerifier periodically asks the other nodes to check this node's VIPs, for as long as this node
// serves clients.
type VIPVerifier struct {
	Options
	lastEpoch servingEpoch // latest epoch passed to Run; only the main loop accesses it
	epochs    chan servingEpoch
}

// NewVIPVerifier returns an idle VIPVerifier.
func NewVIPVerifier(o Options) *VIPVerifier {
	return &VIPVerifier{Options: o, epochs: make(chan servingEpoch, 1)}
}

// servingEpoch is an epoch in which this node serves clients.
type servingEpoch struct {
	epoch cluster.Epoch // 0 if this node does not serve clients
	// previous is the previous primary. It is down or about to release the VIPs, so the first check
	// skips it.
	previous cluster.NodeName
}

// OnTick starts or stops the checks of the VIPs. It never blocks.
func (o *VIPVerifier) OnTick(_ context.Context, _ *node.Node, tick node.TickResult) {
	in := tick.Input
	var now servingEpoch
	if reconcile.IsServingVIPs(in) && in.Record.Phase != cluster.PhaseHandoff { // during a switchover, the next primary's VIPs are checked instead
		now = servingEpoch{in.Record.Epoch, in.Record.Previous}
	}
	if now == o.lastEpoch {
		return
	}

	o.lastEpoch = now
	select {
	case <-o.epochs: // discard the previous update if Run has not received it yet
	default:
	}
	o.epochs <- now // never blocks: no other goroutine sends
}

// Run performs the checks of the VIPs that OnTick requests, until ctx is cancelled.
func (o *VIPVerifier) Run(ctx context.Context) {
	var watching sync.WaitGroup
	stop := context.CancelFunc(func() {})
	for {
		select {
		case <-ctx.Done():
			watching.Wait()
			stop()
			return
		case now := <-o.epochs:
			stop()
			watching.Wait()
			if now.epoch != 0 {
				var watch context.Context
				watch, stop = context.WithCancel(ctx)
				watching.Go(func() { o.verifyPeriodically(watch, now) })
			}
		}
	}
}

// verifyPeriodically asks the other nodes to check the VIPs, repeatedly until ctx is cancelled. The
// timeline shows the first check, and up to three further checks that follow a problem. It shows
// the previous primary's result only if the cluster has no third node.
func (o *VIPVerifier) verifyPeriodically(ctx context.Context, t servingEpoch) {
	defer o.SetConditions(nil)
	var before vipProblems
	backoff := clock.Backoff{Initial: minCheckInterval, Max: maxCheckInterval}
	for n := 0; ; n++ {
		nodes := o.Others
		if n == 0 {
			nodes = slices.DeleteFunc(slices.Clone(nodes), func(n cluster.NodeName) bool { return n == t.previous })
		}
		onTimeline := n == 0 || n <= 3 && len(before.byReason) > 0
		own, reports := o.collectReports(ctx, nodes, func(of cluster.NodeName) bool {
			return onTimeline && of != t.previous || n == 1 && len(o.Others) == 1
		})
		if ctx.Err() != nil {
			return
		}

		now := own.evaluate(reports)
		o.reannounceAffectedVIPs(ctx, before, now)
		o.SetConditions(persistentProblems(before, now))

		if (len(now.byReason) > 0) != (len(before.byReason) > 0) {
			backoff.Reset()
		}
		before = now
		if !clock.Sleep(ctx, backoff.NextDelay()) {
			return
		}
	}
}

// reannounceAffectedVIPs sends new announcements for the VIPs that some nodes do not find on this
// host.
func (o *VIPVerifier) reannounceAffectedVIPs(ctx context.Context, before, now vipProblems) {
	if len(now.affectedIPs) == 0 {
		if len(before.affectedIPs) > 0 {
			o.Log.InfoContext(ctx, "the other nodes see the VIPs on this host again")
		}
		return
	}

	level := slog.LevelWarn
	if now.String() == before.String() {
		level = slog.LevelDebug // the same problems were already logged as a warning
	}
	o.Log.Log(ctx, level, "other nodes do not see the VIPs as expected: announcing them again",
		"amiss", now.String())
	if err := o.Announce(now.affectedIPs); err != nil {
		o.Log.WarnContext(ctx, "failed to announce the VIPs again", "err", err)
	}
}

// collectReports requests a check from all given nodes concurrently.
func (o *VIPVerifier) collectReports(ctx context.Context, nodes []cluster.NodeName,
	onTimeline func(cluster.NodeName) bool) (vipReportEvaluator, []vipCheckReport) {
	_, facts := o.ClusterState()
	own := vipReportEvaluator{self: o.Self, hostAddr: o.HostAddr, nodesByMAC: cluster.NodesByMAC(facts), nodesByID: nodesByServerID(facts)}
	var err error
	if own.vipPlacements, err = o.VIPPlacements(); err != nil {
		o.Log.WarnContext(ctx, "failed to find the interfaces of the VIPs", "err", err)
		return own, nil
	}

	tokens := make([]string, len(nodes))
	for i := range tokens {
		tokens[i] = rand.Text()
	}
	listener, err := o.ListenForEchoes(append(slices.Clone(o.IPs), o.HostAddr), tokens)
	if err != nil {
		o.Log.DebugContext(ctx, "cannot listen for echoes; skipping the echo check", "err", err)
		tokens, listener = make([]string, len(nodes)), nil
	} else {
		defer listener.Close()
	}

	var all sync.WaitGroup
	reports := make([]vipCheckReport, len(nodes))
	for i, n := range nodes {
		all.Go(func() {
			var span *timeline.RunningStep
			if onTimeline(n) {
				span = o.Timeline.BeginStep(timeline.ClientRouteCheckStep(n), "")
			}
			call, cancel := context.WithTimeout(ctx, RequestTimeout)
			defer cancel()
			l := &reports[i]
			l.node = n
			q := vip.LookupRequest{IPs: o.IPs, Token: tokens[i], Control: o.HostAddr}
			l.CheckResponse, l.err = o.RequestCheck(call, n, CheckRequest{q, onTimeline(n)})
			l.echoArrived = o.vipsReachedByPing(ctx, l.Lookups, listener, tokens[i])
			span.End(own.describeReportForTimeline(*l))
		})
	}
	all.Wait()
	return own, reports
}

// nodesByServerID maps server IDs to nodes. It skips nodes that have not read their ID yet.
func nodesByServerID(facts map[cluster.NodeName]cluster.Fact) map[uint32]cluster.NodeName {
	all := map[uint32]cluster.NodeName{}
	for n, f := range facts {
		if f.Server.ID != 0 {
			all[f.Server.ID] = n
		}
	}
	return all
}

// echoWaitTimeout is how long to wait for another node's ping after that node has reported the
// result. The ping has already reached this host, but the listener may not have read it yet.
const echoWaitTimeout = 300 * time.Millisecond

// vipsReachedByPing returns the addresses that one node's echo requests reached, or nil if it sent
// none.
func (o *VIPVerifier) vipsReachedByPing(ctx context.Context, lookups []vip.LookupResult, listener ICMPEchoListener, token string) map[netip.Addr]bool {
	var arrived map[netip.Addr]bool
	wait, cancel := context.WithTimeout(ctx, echoWaitTimeout)
	defer cancel()
	for _, s := range lookups {
		if s.Routed == nil || listener == nil {
			continue
		}
		if arrived == nil {
			arrived = map[netip.Addr]bool{o.HostAddr: listener.WaitForEchoRequest(wait, token, o.HostAddr)}
		}
		arrived[s.IP] = listener.WaitForEchoRequest(wait, token, s.IP)
	}
	return arrived
}
