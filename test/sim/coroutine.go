package sim

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// coroutine runs blocking production code, such as an executor step, in virtual time. It has its
// own stack but never runs concurrently with other code: it runs until it calls await, and resumes
// when the awaited event occurs.
type coroutine struct {
	a     *agent
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

// errAgentDied is the panic value that unwinds a coroutine whose agent has died.
var errAgentDied = errors.New("the agent process has ended")

// startCoroutine runs do as a coroutine until it first blocks. If the agent dies, the coroutine
// stops where it is blocked.
func (a *agent) startCoroutine(do func()) {
	r := &coroutine{a: a}
	r.next, r.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if why := recover(); why != nil && why != errAgentDied {
				panic(why)
			}
		}()
		r.yield = yield
		do()
	})
	a.routines = append(a.routines, r)
	r.resume()
}

func (r *coroutine) resume() {
	w, before := r.a.w, r.a.w.currentCoroutine
	w.currentCoroutine = r
	_, more := r.next()
	w.currentCoroutine = before
	if !more {
		r.a.routines = slices.DeleteFunc(r.a.routines, func(o *coroutine) bool { return o == r })
	}
}

// stopCoroutines stops all coroutines of a dead agent at the points where they are blocked.
func (a *agent) stopCoroutines() {
	for _, r := range a.routines {
		r.stop()
	}
	a.routines = nil
}

// await blocks the current coroutine until the callback goOn is called. goOn must be called from a
// later event.
func (w *world) await(start func(goOn func())) {
	r := w.currentCoroutine
	resumed := false
	start(func() {
		if !resumed {
			resumed = true
			r.a.deliver(r.resume)
		}
	})
	if !r.yield(struct{}{}) {
		panic(errAgentDied)
	}
}

// runWithLatency blocks the current coroutine for a random time between low and high, and runs do
// during that time. do runs even if the agent dies meanwhile, because it represents work of the
// kernel or the server.
func (w *world) runWithLatency(low, high time.Duration, do func()) {
	w.await(func(goOn func()) {
		w.scheduleAfter(w.randomDuration(low, high)/2, func() {
			do()
			w.scheduleAfter(w.randomDuration(low, high)/2, goOn)
		})
	})
}

// simContext is a context.Context whose deadline uses the clock of a simulated host.
type simContext struct {
	parent context.Context // nil if there is no parent
	h      *host
	until  cluster.Instant // deadline; 0 if this context has no deadline of its own
	err    error           // cancellation cause
}

func (*simContext) Deadline() (time.Time, bool) { return time.Time{}, false }
func (*simContext) Done() <-chan struct{}       { return nil }
func (*simContext) Value(any) any               { return nil }

func (s *simContext) Err() error {
	switch {
	case s.err != nil:
		return s.err
	case s.parent != nil && s.parent.Err() != nil:
		return s.parent.Err()
	case s.until != 0 && s.h.clock() >= s.until:
		return context.DeadlineExceeded
	}
	return nil
}

// hostTime implements the executor's time interface with the clock of the agent's host.
type hostTime struct{ a *agent }

func (t hostTime) Now() cluster.Instant { return t.a.h.clock() }

// Sleep blocks for d, and checks every 10 ms whether ctx has been cancelled.
func (t hostTime) Sleep(ctx context.Context, d time.Duration) {
	for end := t.Now().Add(d); ctx.Err() == nil && t.Now() < end; {
		t.a.w.await(func(goOn func()) { t.a.runAfter(min(end.Sub(t.Now()), 10*time.Millisecond), goOn) })
	}
}

func (t hostTime) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	s := &simContext{parent: ctx, h: t.a.h, until: t.Now().Add(d)}
	return s, func() { s.err = context.Canceled }
}

func (t hostTime) Go(do func()) (wait func()) {
	w, finished := t.a.w, false
	var waiting func()
	t.a.startCoroutine(func() {
		do()
		finished = true
		if waiting != nil {
			w.scheduleAfter(0, waiting)
		}
	})
	return func() {
		if !finished {
			w.await(func(goOn func()) { waiting = goOn })
		}
	}
}

// coroutineMutex is a sync.Locker for coroutines.
type coroutineMutex struct {
	w       *world
	held    bool
	waiting []func()
}

func (l *coroutineMutex) Lock() {
	for l.held {
		l.w.await(func(goOn func()) { l.waiting = append(l.waiting, goOn) })
	}
	l.held = true
}

func (l *coroutineMutex) Unlock() {
	l.held = false
	if len(l.waiting) > 0 {
		next := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.w.scheduleAfter(0, next)
	}
}
