// Package hooks answers which of a person's commands are run around the phases of a
// switch, when, and what has come of them.
//
// Each has a queue of its own, in which its runs wait for each other and for nothing else,
// and nobody waits for them. Only a planned switchover does: until those before handoff
// have ended on the primary's host, nobody begins it (decide.Hooks).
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
)

// Options say whose hooks are run, and who hears of it.
type Options struct {
	Config   *config.Config
	Timeline *timeline.Recorder
	Log      *slog.Logger
	// Answer is told what came of the hooks that a request waited for: why it may not
	// begin; empty: it may.
	Answer func(request, why string)
	// Failed is told which hooks have failed at their last run; empty: none.
	Failed func(which string)
}

// A Set is the hooks of this node. The zero Set has none. Saw and Ask are for one goroutine.
type Set struct {
	o     Options
	all   []hook
	asked map[string]bool // requests whose hooks have been started

	mu     sync.Mutex
	failed map[string]string // what those said, by their name
}

type hook struct {
	config.Hook
	queue chan moment
}

// queued is how many runs of one hook may wait.
const queued = 16

// New has a node's hooks ready; an agent that only observes has none.
func New(o Options) *Set {
	s := &Set{o: o, asked: map[string]bool{}, failed: map[string]string{}}
	if o.Config.Mode == cluster.ModeActive {
		for _, h := range o.Config.Hooks {
			s.all = append(s.all, hook{h, make(chan moment, queued)})
		}
	}
	return s
}

// Delays reports whether planned switches wait for any of them.
func (s *Set) Delays() bool {
	return slices.ContainsFunc(s.all, func(h hook) bool { return h.Delays() })
}

// Run starts what runs them as they are queued. It ends with ctx.
func (s *Set) Run(ctx context.Context, spawn func(func())) {
	for _, h := range s.all {
		spawn(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case m := <-h.queue:
					s.perform(ctx, h, m)
				}
			}
		})
	}
}

// Saw queues what is to be run because the record has changed.
func (s *Set) Saw(before, now cluster.Record) {
	if before.Epoch == 0 || before.Phase == now.Phase && before.Epoch == now.Epoch {
		return
	}
	planned := now.Planned || before.Phase == cluster.PhaseHandoff || now.Phase == cluster.PhaseHandoff
	for _, h := range s.all {
		if slices.Contains(h.After, string(before.Phase)) {
			s.queue(h, s.moment(h, "after", before.Phase, now, planned))
		}
		if slices.Contains(h.Before, string(now.Phase)) && !h.Delays() {
			s.queue(h, s.moment(h, "before", now.Phase, now, planned))
		}
	}
}

func (s *Set) queue(h hook, m moment) {
	if h.On == config.OnOld && m.From != m.Node || h.On == config.OnNew && m.To != m.Node {
		return
	}
	select {
	case h.queue <- m:
	default:
		s.o.Log.Warn("a hook is left out: it has not ended so often before",
			"hook", h.Name, "when", m.When, "phase", m.Phase, "epoch", m.Epoch, "waiting", queued)
		if m.done != nil {
			m.done(fmt.Errorf("%d runs of it wait already", queued))
		}
	}
}

// Ask has the hooks run that a switchover waits for, once for each request.
func (s *Set) Ask(w decide.World, now cluster.Instant) {
	maps.DeleteFunc(s.asked, func(id string, _ bool) bool {
		return !slices.ContainsFunc(w.Requests, func(q decide.Observed[cluster.Request]) bool { return q.Value.ID == id })
	})
	if q, next, ok := decide.SwitchoverAwaitingHooks(w, now); ok && !s.asked[q.ID] {
		s.asked[q.ID] = true
		s.ask(q.ID, next)
	}
}

// ask starts the hooks that the switch to a record waits for.
func (s *Set) ask(request string, next cluster.Record) {
	all := slices.DeleteFunc(slices.Clone(s.all), func(h hook) bool { return !h.Delays() })
	var mu sync.Mutex
	left, refused := len(all), []string(nil)

	for _, h := range all {
		m := s.moment(h, "before", cluster.PhaseHandoff, next, true)
		m.done = func(err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil && h.Veto {
				refused = append(refused, fmt.Sprintf("the hook %s is against it: %v", h.Name, err))
			}
			if left--; left == 0 {
				slices.Sort(refused)
				s.o.Answer(request, strings.Join(refused, "; "))
			}
		}
		s.queue(h, m)
	}
}

// ended keeps in mind how a hook's last run went.
func (s *Set) ended(name string, m moment, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.failed, name); err != nil {
		s.failed[name] = fmt.Sprintf("%s, %s %s of epoch %d: %v", name, m.When, m.Phase, m.Epoch, err)
	}

	var all []string
	for _, n := range slices.Sorted(maps.Keys(s.failed)) {
		all = append(all, s.failed[n])
	}
	s.o.Failed(strings.Join(all, "; "))
}
