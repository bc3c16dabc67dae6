// Package hooks runs the operator's commands before and after the phases of a failover or
// switchover, and reports their results.
//
// A slow hook delays only the hooks with which it shares a named queue. The cluster does not wait
// for hooks, with one exception: a switchover starts only after its blocking hooks have finished on
// the primary's host (see decide.HookState).
package hooks

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Options configures a Set.
type Options struct {
	Config   *config.Config
	Timeline *timeline.Recorder
	Clock    clock.Clock
	Log      *slog.Logger
	// OnVerdict is called when all blocking hooks of a switchover request have finished. why is the
	// reason for a hook's veto, or "" if the switchover may start.
	OnVerdict func(request, why string)
	// OnFailuresChanged receives a description of the hooks whose last run failed, or "" if there
	// are none.
	OnFailuresChanged func(which string)
}

// Set holds this node's hooks. The zero Set is empty. OnClusterRecordChange and
// StartPreSwitchoverHooks must be called from one goroutine.
type Set struct {
	opts            Options
	configuredHooks []hook
	queues          []chan queuedRun
	startedRequests map[string]bool // IDs of the switchover requests whose hooks have been started

	mu         sync.Mutex
	lastErrors map[string]string // errors of the failed hooks, by hook name
}

type hook struct {
	config.Hook
	queue chan queuedRun
}

type queuedRun struct {
	hookEvent
	hook hook
}

// maxQueuedRuns is how many runs can wait in a queue, for each of its hooks.
const maxQueuedRuns = 16

// New returns this node's hooks. In observe mode there are none.
func New(o Options) *Set {
	s := &Set{opts: o, startedRequests: map[string]bool{}, lastErrors: map[string]string{}}
	if o.Config.Mode == cluster.ModeActive {
		for _, h := range o.Config.Hooks {
			s.configuredHooks = append(s.configuredHooks, hook{h, s.findOrAddQueue(h.Queue)})
		}
	}
	return s
}

// findOrAddQueue returns the queue with the given name. An empty name always gets a new queue.
func (s *Set) findOrAddQueue(name string) chan queuedRun {
	numHooks := 1
	if name != "" {
		if i := slices.IndexFunc(s.configuredHooks, func(h hook) bool { return h.Queue == name }); i >= 0 {
			return s.configuredHooks[i].queue
		}
		numHooks = len(slices.DeleteFunc(slices.Clone(s.opts.Config.Hooks), func(h config.Hook) bool { return h.Queue != name }))
	}
	queue := make(chan queuedRun, numHooks*maxQueuedRuns)
	s.queues = append(s.queues, queue)
	return queue
}

// HasBlockingHooks reports whether switchovers wait for any hook.
func (s *Set) HasBlockingHooks() bool {
	return slices.ContainsFunc(s.configuredHooks, func(h hook) bool { return h.BlocksSwitchover() })
}

// Run starts one goroutine per queue to execute its runs. The goroutines stop when ctx is
// cancelled.
func (s *Set) Run(ctx context.Context, spawn func(func())) {
	for _, queue := range s.queues {
		spawn(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case run := <-queue:
					s.runHook(ctx, run.hook, run.hookEvent)
				}
			}
		})
	}
}

// OnClusterRecordChange queues the hooks that a change of the cluster record triggers.
func (s *Set) OnClusterRecordChange(before, now cluster.Record) {
	if before.Epoch == 0 || before.Phase == now.Phase && before.Epoch == now.Epoch {
		return
	}
	planned := now.Planned || before.Phase == cluster.PhaseHandoff || now.Phase == cluster.PhaseHandoff
	for _, h := range s.configuredHooks {
		if slices.Contains(h.After, string(before.Phase)) {
			s.enqueue(h, s.newEvent(h, "after", before.Phase, now, planned))
		}
	}
	for _, h := range s.configuredHooks {
		if slices.Contains(h.Before, string(now.Phase)) && !h.BlocksSwitchover() {
			s.enqueue(h, s.newEvent(h, "before", now.Phase, now, planned))
		}
	}
}

func (s *Set) enqueue(h hook, m hookEvent) {
	if h.On == config.HookOnOldPrimary && m.From != m.Node || h.On == config.HookOnNewPrimary && m.To != m.Node {
		return
	}
	select {
	case h.queue <- queuedRun{m, h}:
	default:
		s.opts.Log.Warn("skipping a hook: too many of its runs are already queued",
			"hook", h.Name, "when", m.When, "phase", m.Phase, "epoch", m.Epoch, "waiting", cap(h.queue))
		if m.done != nil {
			m.done(fmt.Errorf("%d runs of this hook are already queued", maxQueuedRuns))
		}
	}
}

// StartPreSwitchoverHooks starts the hooks that a switchover waits for, once per request.
func (s *Set) StartPreSwitchoverHooks(w decide.World, now cluster.Instant) {
	maps.DeleteFunc(s.startedRequests, func(id string, _ bool) bool {
		return !slices.ContainsFunc(w.Requests, func(q decide.ObservedValue[cluster.Request]) bool { return q.Value.ID == id })
	})
	if q, next, ok := decide.FindSwitchoverAwaitingHooks(w, now); ok && !s.startedRequests[q.ID] {
		s.startedRequests[q.ID] = true
		s.startBlockingHooks(q.ID, next)
	}
}

// startBlockingHooks starts the hooks that must finish before a switchover begins. next is the
// cluster record that would start the switchover.
func (s *Set) startBlockingHooks(request string, next cluster.Record) {
	all := slices.DeleteFunc(slices.Clone(s.configuredHooks), func(h hook) bool { return !h.BlocksSwitchover() })
	var mu sync.Mutex
	left, refused := len(all), []string(nil)

	for _, h := range all {
		m := s.newEvent(h, "before", cluster.PhaseHandoff, next, true)
		m.done = func(err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil && h.Veto {
				refused = append(refused, fmt.Sprintf("the hook %s vetoed it: %v", h.Name, err))
			}
			if left--; left == 0 {
				slices.Sort(refused)
				s.opts.OnVerdict(request, strings.Join(refused, "; "))
			}
		}
		s.enqueue(h, m)
	}
}

// recordResult records the result of a hook's last run.
func (s *Set) recordResult(name string, m hookEvent, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.lastErrors, name); err != nil {
		s.lastErrors[name] = fmt.Sprintf("%s, %s %s of epoch %d: %v", name, m.When, m.Phase, m.Epoch, err)
	}
	s.opts.OnFailuresChanged(strings.Join(s.listFailures(), "; "))
}

// ClearFailures forgets the failed runs and returns their descriptions. It runs no hook, because the
// event of a failed run may be outdated.
func (s *Set) ClearFailures() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	cleared := s.listFailures()
	if len(cleared) > 0 {
		clear(s.lastErrors)
		s.opts.OnFailuresChanged("")
	}
	return cleared
}

// listFailures returns the errors of the failed hooks, sorted by name. The caller holds s.mu.
func (s *Set) listFailures() (all []string) {
	for _, n := range slices.Sorted(maps.Keys(s.lastErrors)) {
		all = append(all, s.lastErrors[n])
	}
	return all
}
