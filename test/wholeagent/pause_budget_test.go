package wholeagent

import (
	"bytes"
	"context"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/sim"
)

// Each store write costs an fsync and a round trip, and each server call at least a round trip. If a change
// exceeds a limit, move its work before or after the pause. If it saves work, lower the limit.
func TestWritePause_StaysWithinBudget(t *testing.T) {
	for _, tt := range []struct {
		flavor                          string
		event                           FaultKind
		storeWrites, oldCalls, newCalls int
	}{
		{flavor.MySQL, Switchover, 6, 5, 4},
		{flavor.MariaDB, Switchover, 6, 9, 4},
		{flavor.MySQL, KillServer, 6, 0, 6},
		{flavor.MariaDB, KillServer, 6, 0, 6},
	} {
		t.Run(tt.flavor+","+string(tt.event), func(t *testing.T) {
			check := func(what string, got []string, limit int) {
				if t.Logf("%d %s: %v", len(got), what, got); len(got) > limit || len(got) == 0 && limit > 0 {
					t.Errorf("the pause has %d %s, want %d", len(got), what, limit)
				}
			}
			p := recordWritePause(t, tt.flavor, tt.event)
			check("store writes", p.storeWrites, tt.storeWrites)
			check("calls to the old primary", p.calls[p.old], tt.oldCalls)
			check("calls to the new primary", p.calls[p.next], tt.newCalls)
		})
	}
}

// writePause records the work of a pair's agents while clients cannot write. The world's lock guards it.
type writePause struct {
	old, next   *host
	oldProcess  sim.ProcessState
	storeWrites []string
	calls       map[*host][]string
}

// waitsFor reports whether clients wait for the work of a host: until the new primary is writable, and until
// the old one connects to it to acknowledge. Each host has its own end, so that the counts do not depend on
// which one is faster.
func (p *writePause) waitsFor(h *host) bool {
	switch old := p.old.State(); {
	case old.IsWritable && old.Gate == reconcile.GateOpenLeased:
		return false
	case h == p.next:
		return !h.State().IsWritable
	default:
		return old.Process == p.oldProcess && !slices.Contains(p.calls[h], "ReplicateFrom")
	}
}

// recordServerCalls leaves out the periodic polls, for which no step waits.
func (p *writePause) recordServerCalls(w *world, h *host) {
	h.interceptServerCall.Store(new(func(context.Context) error {
		method, stack := findCalledMethod(), debug.Stack()
		isStep := bytes.Contains(stack, []byte("agent/executor.")) || bytes.Contains(stack, []byte("stepQueueRunner")) || method == "WaitApplied"
		w.do(func() {
			h.clients.requests = nil // the agent would poll for as long as these random requests run
			if p.waitsFor(h) && isStep {
				p.calls[h] = append(p.calls[h], method)
			}
		})
		return nil
	}))
}

// recordStoreWrites leaves out the history, and the facts that follow the new lease. No step waits for them.
func (p *writePause) recordStoreWrites(w *world, writes <-chan store.EventBatch) {
	for write := range writes {
		w.do(func() {
			key := write.Changes[0].Key
			isParallel := strings.Contains(key, "/history/") || strings.HasPrefix(key, factPrefix) && slices.Contains(p.storeWrites, leaseKey)
			if p.waitsFor(p.next) && !isParallel {
				p.storeWrites = append(p.storeWrites, key)
			}
		})
	}
}

func recordWritePause(t *testing.T, flavorName string, event FaultKind) *writePause {
	p := &writePause{calls: map[*host][]string{}}
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		// The agents align their polls to the real start of the process. Begin at the same offset in every run.
		time.Sleep(100 * 365 * 24 * time.Hour)
		time.Sleep(clock.TimeUntilNextTick(time.Minute))
		c := startCluster(t, Plan{Flavor: flavorName, HasWitness: true, Durability: cluster.Lossless})
		defer c.close()
		c.do(c.model.UseFixedDelays)
		if c.awaitRecovery() {
			p.old = c.primary()
			p.oldProcess = read(c.world, p.old.State).Process
			p.next = c.findHost(func(h *host) bool { return h.isData && h != p.old })
			p.recordServerCalls(c.world, p.old)
			p.recordServerCalls(c.world, p.next)
			go p.recordStoreWrites(c.world, c.store.keys.Watch(t.Context(), "", 0))
			time.Sleep(150 * time.Millisecond) // keeps the periodic work out of the pause
			c.inject(Fault{Kind: event}, p.old)
			time.Sleep(2 * time.Second)
		}
		if r := read(c.world, c.model.Result); r.Violation != "" || c.primary() != p.next || !c.canClientsWrite() {
			t.Fatalf("the primary has not changed correctly: %s\n%s", r.Violation, strings.Join(r.Trace, "\n"))
		}
	})
	return p
}
