//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab"
)

// TestReaderEndpoints_RouteToHealthyReplicas checks that the reader VIPs, the DNS name and
// HAProxy's reader backend route to healthy replicas through various faults. Clients read from the
// reader VIPs during the whole test.
func TestReaderEndpoints_RouteToHealthyReplicas(t *testing.T) {
	o := lab.Options{Binary: testEnv.binary, Readers: true, Endpoints: []string{"zone", "checks"}}
	if err := lab.CheckRequirements(o); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "this machine lacks a prerequisite of the reader endpoints: %s", err)
	}
	l := startLab(t, o)
	w := startReaderVIPMonitor(t, l)
	runUnlessFailed := func(name string, f func(t *testing.T)) {
		if t.Failed() { // after a failure the lab's state is unknown
			return
		}
		t.Run(name, func(t *testing.T) {
			f(t)
			if _, err := l.Faults.Heal(testContext(t)); err != nil {
				t.Fatal(err)
			}
			if err := l.RestoreSteadyState(testContext(t)); err != nil {
				t.Fatal(err)
			}
			waitReadersRoutedToReplicas(t, l, w)
			w.assertNoViolations(t)
		})
	}

	for range runsPerFault(t) {
		runUnlessFailed("no fault", func(*testing.T) {})
		runUnlessFailed("a replica falls behind", func(t *testing.T) { testLaggingReplicaLosesReaderVIP(t, l, w) })
		runUnlessFailed("all replicas fall behind", func(t *testing.T) { testAllReplicasLagging(t, l) })
		for _, fault := range []string{"power", "agent-freeze", "crash"} {
			runUnlessFailed(fault+" of a replica", func(t *testing.T) {
				at := replicaWithReaderVIP(t, l)
				mustInjectFault(t, l, fault, at)
				if fault != "crash" { // a killed server restarts quickly
					waitReadersRoutedToReplicas(t, l, w, at)
				}
			})
		}

		runUnlessFailed("the replica with a reader VIP becomes primary", func(t *testing.T) {
			at := replicaWithReaderVIP(t, l)
			if err := l.Agents.Switchover(testContext(t), at); err != nil {
				t.Fatal(err)
			}
		})

		for _, fault := range []string{"crash", "power"} {
			runUnlessFailed(fault+" of the primary", func(t *testing.T) {
				old := currentPrimary(t, l)
				mustInjectFault(t, l, fault, old)
				waitForNewPrimary(t, l, old)
				if fault == "power" {
					waitReadersRoutedToReplicas(t, l, w, old)
				}
			})
		}
	}
}

// replicaWithReaderVIP returns the replica that has the first reader VIP.
func replicaWithReaderVIP(t *testing.T, l *lab.Lab) (at string) {
	t.Helper()
	err := waitStatus(testContext(t), l, "the first reader VIP is on one replica",
		[]string{currentPrimary(t, l)}, func(api.Status) error {
			holders, err := l.VIPs.HoldersOf(testContext(t), l.ReaderVIPs()[0])
			if err == nil && len(holders) != 1 {
				err = fmt.Errorf("the reader VIP is on %v", holders)
			}
			if err == nil {
				at = holders[0]
			}
			return err
		})
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// testLaggingReplicaLosesReaderVIP makes a replica with a reader VIP lag. The replica must lose the
// VIP, and must get one again after it has caught up.
func testLaggingReplicaLosesReaderVIP(t *testing.T, l *lab.Lab, w *readerVIPMonitor) {
	primary, late := currentPrimary(t, l), replicaWithReaderVIP(t, l)
	release := createApplyBacklog(t, l, primary, late, 20)
	defer release()
	waitReadersRoutedToReplicas(t, l, w, late)
	release()
	if err := waitStatus(testContext(t), l, late+" has a reader VIP again",
		[]string{primary}, func(st api.Status) error {
			for _, n := range st.Nodes {
				if string(n.Name) == late && len(n.Readers) > 0 {
					return nil
				}
			}
			return errors.New("the replica has no reader VIP")
		}); err != nil {
		t.Error(err)
	}
}

// testAllReplicasLagging makes all replicas lag. No node may have a reader VIP then, and Baton must
// report the condition.
func testAllReplicasLagging(t *testing.T, l *lab.Lab) {
	ctx, primary := testContext(t), currentPrimary(t, l)
	if err := l.Servers.Exec(ctx, primary, "CREATE TABLE IF NOT EXISTS app.many (id INT AUTO_INCREMENT PRIMARY KEY, v INT) ENGINE=InnoDB"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	for _, n := range replicaNames(l, primary) {
		release, err := holdSessionLock(ctx, l, n, "FLUSH TABLES WITH READ LOCK")
		if err != nil {
			t.Fatal(err)
		}
		defer release()
	}

	if err := l.Servers.Exec(ctx, primary, "INSERT INTO app.many (v) VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	if _, err := waitCondition(ctx, l, primary, cluster.ReaderAddressUnbound, true); err != nil {
		t.Fatal(err)
	}
	for _, a := range l.ReaderVIPs() {
		if holders, err := l.VIPs.HoldersOf(ctx, a); err != nil || len(holders) > 0 {
			t.Errorf("reader VIP %s is on %v (error: %v), although no replica is healthy", a, holders, err)
		}
	}
}

// waitReadersRoutedToReplicas waits until every reader endpoint routes to replicas that are not in
// excluded. It looks up the primary for every check, because a busy machine can cause an unplanned
// failover.
func waitReadersRoutedToReplicas(t *testing.T, l *lab.Lab, w *readerVIPMonitor, excluded ...string) {
	t.Helper()
	ctx := testContext(t)
	isAllowed := func(n string) bool {
		primary, err := l.Agents.Primary(ctx)
		return err == nil && n != primary && !slices.Contains(excluded, n)
	}
	if err := waitForReaderVIPs(ctx, l, fmt.Sprintf("the reader VIPs are on replicas other than %v", excluded),
		isAllowed); err != nil {
		t.Fatal(err)
	}
	if err := waitStatus(ctx, l, fmt.Sprintf("DNS and HAProxy route readers to replicas other than %v", excluded),
		[]string{currentPrimary(t, l)}, func(api.Status) error {
			node, _, err := l.Prober.IdentifyServer(ctx, "cl", l.ReadersAddress())
			if err != nil {
				return err
			}
			named, err := l.Prober.ResolveReplicas(ctx, currentPrimary(t, l))
			if err != nil {
				return err
			}
			for _, n := range append(named, node) {
				if !isAllowed(n) {
					return fmt.Errorf("the DNS name points to %v and HAProxy routes to %s", named, node)
				}
			}
			return nil
		}); err != nil {
		t.Error(err)
	}

	for _, a := range l.ReaderVIPs() {
		if err := w.waitForRead(ctx, a, isAllowed); err != nil {
			t.Error(err)
		}
	}
}

// readerVIPMonitor continuously reads from the reader VIPs and polls which hosts have them.
type readerVIPMonitor struct {
	mu                   sync.Mutex
	violations           []string
	readsDuringPromotion int // responses from a new primary before its promotion ended
	responses            map[netip.Addr]readResponses
	changed              chan struct{} // closed when the next response arrives
}

type readResponses struct {
	count    int
	lastNode string
}

// startReaderVIPMonitor starts a monitor that runs until the test ends.
func startReaderVIPMonitor(t *testing.T, l *lab.Lab) *readerVIPMonitor {
	t.Helper()
	w := &readerVIPMonitor{responses: map[netip.Addr]readResponses{}, changed: make(chan struct{})}
	ctx, cancel := context.WithCancel(testContext(t))
	var all sync.WaitGroup
	for _, a := range l.ReaderVIPs() {
		all.Go(func() {
			runPeriodically(ctx, 20*time.Millisecond, func() { w.readOnce(ctx, l, a) })
		})
		all.Go(func() {
			runPeriodically(ctx, 50*time.Millisecond, func() { w.checkVIPHolders(ctx, l, a) })
		})
	}

	t.Cleanup(func() {
		cancel()
		all.Wait()
	})
	return w
}

func runPeriodically(ctx context.Context, pause time.Duration, do func()) {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for ctx.Err() == nil {
		do()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (w *readerVIPMonitor) readOnce(ctx context.Context, l *lab.Lab, a netip.Addr) {
	at := netip.AddrPortFrom(a, lab.Port).String()
	node, writable, err := l.Prober.IdentifyServer(ctx, "cl", at)
	if err != nil {
		return // temporary errors are allowed; waitForRead checks the recovery
	}
	again := func() bool {
		next, writable, err := l.Prober.IdentifyServer(ctx, "cl", at)
		return err == nil && writable && next == node
	}
	wrong := writable && w.isSteadyPrimary(ctx, l, node) && again()
	w.mu.Lock()
	defer w.mu.Unlock()
	if wrong {
		w.violations = append(w.violations, fmt.Sprintf("a read from reader VIP %s reached the primary %s", a, node))
	} else if writable {
		w.readsDuringPromotion++
	}

	w.responses[a] = readResponses{w.responses[a].count + 1, node}
	close(w.changed)
	w.changed = make(chan struct{})
}

// isSteadyPrimary reports whether a node is the primary and its promotion has ended. A promotion
// does not wait for the reader VIPs, so until then the node may still have one.
func (w *readerVIPMonitor) isSteadyPrimary(ctx context.Context, l *lab.Lab, node string) bool {
	st, err := l.Agents.Status(ctx, node)
	return err == nil && string(st.Primary) == node && st.Phase == cluster.PhaseSteady
}

func (w *readerVIPMonitor) checkVIPHolders(ctx context.Context, l *lab.Lab, a netip.Addr) {
	holders, err := l.VIPs.HoldersOf(ctx, a)
	if err != nil {
		return
	}
	var wrong []string
	if len(holders) > 1 {
		wrong = append(wrong, fmt.Sprintf("%s was on %v at the same time", a, holders))
	}
	for _, n := range holders {
		if !w.isSteadyPrimary(ctx, l, n) {
			continue
		}
		// Check again: the node may have released the VIP between the two queries.
		if holders, err = l.VIPs.HoldersOf(ctx, a); err == nil && slices.Contains(holders, n) && w.isSteadyPrimary(ctx, l, n) {
			wrong = append(wrong, fmt.Sprintf("reader VIP %s was on the primary %s", a, n))
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, wrong...)
}

// waitForRead waits until a read that starts after the call gets a response from a node that
// isAllowed accepts.
func (w *readerVIPMonitor) waitForRead(ctx context.Context, a netip.Addr, isAllowed func(node string) bool) error {
	w.mu.Lock()
	first := w.responses[a]
	for {
		now, changed := w.responses[a], w.changed
		w.mu.Unlock()
		if now.count > first.count+1 && isAllowed(now.lastNode) { // the next response may belong to an earlier request
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait until clients read from %s again: %w; the last response came from %s",
				a, context.Cause(ctx), now.lastNode)
		}
		w.mu.Lock()
	}
}

// assertNoViolations fails the test for every violation that the monitor has recorded.
func (w *readerVIPMonitor) assertNoViolations(t *testing.T) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, what := range w.violations {
		t.Error(what)
	}
	t.Logf("a new primary served %d reads during its promotion", w.readsDuringPromotion)
	for a, n := range w.responses {
		t.Logf("%d responses from %s, the last one from node %s", n.count, a, n.lastNode)
	}
}
