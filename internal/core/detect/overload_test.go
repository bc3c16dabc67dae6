package detect

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestOverload_NeedsAnswersWorkingDiskAndWorkingStatement(t *testing.T) {
	const hang, query, other = 3 * time.Second, 1, 2
	type edit = func(*ActivitySample)
	usesCPU := func(s *ActivitySample) { s.Threads[query] = ThreadSample{CPU: time.Duration(s.At)} }
	commits := func(s *ActivitySample) { s.ClientLoad.HasPendingCommit = true }
	isSilent := func(s *ActivitySample) { s.ClientLoad.At = 1 }
	servesOthers := func(s *ActivitySample) { s.ServesOtherClients = true }
	for name, tt := range map[string]struct {
		edits        []edit
		isOverloaded bool
		stall        Stall
	}{
		"a query uses the CPU":    {[]edit{usesCPU}, true, StallBeforeCommit},
		"a query waits for a CPU": {[]edit{func(s *ActivitySample) { s.Threads[query] = ThreadSample{Runnable: true} }}, true, StallBeforeCommit},
		"a query reads the disk":  {[]edit{func(s *ActivitySample) { s.Threads[query] = ThreadSample{Blocked: true, ContextSwitches: uint64(s.At)} }}, true, StallBeforeCommit},
		"a query sleeps":          {[]edit{func(s *ActivitySample) { s.ClientLoad.HasPacedByClient = true }}, true, StallBeforeCommit},
		"no thread IDs":           {[]edit{func(s *ActivitySample) { s.ClientLoad.IsProcessRunnable = true }}, true, StallBeforeCommit},
		"a full thread pool":      {[]edit{isSilent, servesOthers}, true, StallBeforeCommit},
		"all statements wait":     {nil, false, StallBeforeCommit},
		"only background work":    {[]edit{func(s *ActivitySample) { s.Threads[other] = ThreadSample{Runnable: true} }}, false, StallBeforeCommit},
		"a commit is stuck":       {[]edit{usesCPU, commits}, false, StallInCommit},
		"commits fill the pool":   {[]edit{isSilent, servesOthers, commits}, false, StallInCommit},
		"a disk is stalled":       {[]edit{usesCPU, func(s *ActivitySample) { s.Threads[other] = ThreadSample{Blocked: true} }}, false, StallUnknown},
		"the disk is full":        {[]edit{usesCPU, func(s *ActivitySample) { s.IsDiskUnfit = true }}, false, StallUnknown},
		"the server is silent":    {[]edit{usesCPU, isSilent}, false, StallUnknown},
	} {
		var p ProgressTracker
		var now cluster.Instant
		for range 600 { // far beyond the limit for other activity
			now = now.Add(time.Second)
			s := ActivitySample{At: now, Threads: map[int]ThreadSample{query: {}}, ClientLoad: ClientLoad{At: now, Threads: []int{query}}}
			for _, edit := range tt.edits {
				edit(&s)
			}
			p = p.Observe(s, hang)
		}
		isExcused := p.ProgressExplainingSlowCommit().IsYoungerThan(now, hang)
		if isExcused != tt.isOverloaded || p.IsOverloaded(now, hang) != tt.isOverloaded || p.Stall(now, hang) != tt.stall {
			t.Errorf("%s: excused %t, overloaded %t, stall %d", name, isExcused, p.IsOverloaded(now, hang), p.Stall(now, hang))
		}
	}
}

// The server lists its sessions for 3 s, and then no longer answers in time.
func TestOverload_OutlastsLateSessionListWhileThreadsWork(t *testing.T) {
	const hang, answersUntil = 3 * time.Second, 3
	for name, tt := range map[string]struct {
		lastList     ClientLoad
		isRunnable   bool
		excusedUntil int
	}{
		"threads wait for a CPU":       {ClientLoad{HasPacedByClient: true}, true, 18},
		"no thread runs":               {ClientLoad{HasPacedByClient: true}, false, answersUntil},
		"the last list shows a commit": {ClientLoad{HasPacedByClient: true, HasPendingCommit: true}, true, answersUntil - 1},
	} {
		var p ProgressTracker
		at := func(second int) cluster.Instant { return cluster.Instant(0).Add(time.Duration(second) * time.Second) }
		for second := 1; second < 60; second++ {
			load := ClientLoad{HasPacedByClient: true}
			if second >= answersUntil {
				load = tt.lastList
			}
			load.At, load.IsProcessRunnable = at(min(second, answersUntil)), tt.isRunnable
			p = p.Observe(ActivitySample{At: at(second), ClientLoad: load}, hang)
		}
		if got := p.ProgressExplainingSlowCommit().At; got != at(tt.excusedUntil) {
			t.Errorf("%s: the overload explains slow commits until %s, want %d s", name, got.Sub(0), tt.excusedUntil)
		}
	}
}
