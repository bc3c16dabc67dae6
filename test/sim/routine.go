package sim

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// routine is production code that takes time, such as a step of package execute. It has
// a stack of its own and never runs beside anything else: it runs until it waits for
// something (await), and goes on once that has come about.
type routine struct {
	a     *agent
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

// errEnded unwinds a routine whose agent is dead.
var errEnded = errors.New("the agent is dead")

// routine runs do until it waits for the first time. If the agent dies, it ends there.
func (a *agent) routine(do func()) {
	r := &routine{a: a}
	r.next, r.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if why := recover(); why != nil && why != errEnded {
				panic(why)
			}
		}()
		r.yield = yield
		do()
	})
	a.routines = append(a.routines, r)
	r.goOn()
}

func (r *routine) goOn() {
	w, before := r.a.w, r.a.w.running
	w.running = r
	_, more := r.next()
	w.running = before
	if !more {
		r.a.routines = slices.DeleteFunc(r.a.routines, func(o *routine) bool { return o == r })
	}
}

// endRoutines ends what a dead agent had under way, at the points that it had come to.
func (a *agent) endRoutines() {
	for _, r := range a.routines {
		r.stop()
	}
	a.routines = nil
}

// await has the routine that runs wait until goOn is called, which must be later.
func (w *world) await(start func(goOn func())) {
	r := w.running
	over := false
	start(func() {
		if !over {
			over = true
			r.a.deliver(r.goOn)
		}
	})
	if !r.yield(struct{}{}) {
		panic(errEnded)
	}
}

// during has something happen that takes a moment. It happens even if the agent that
// wants it dies meanwhile, for it is done by a kernel or a server.
func (w *world) during(low, high time.Duration, do func()) {
	w.await(func(goOn func()) {
		w.after(w.between(low, high)/2, func() {
			do()
			w.after(w.between(low, high)/2, goOn)
		})
	})
}

// span is a context in the time of a host.
type span struct {
	parent context.Context // nil: none
	h      *host
	until  cluster.Instant // 0: no end of its own
	err    error           // why it ended
}

func (*span) Deadline() (time.Time, bool) { return time.Time{}, false }
func (*span) Done() <-chan struct{}       { return nil }
func (*span) Value(any) any               { return nil }

func (s *span) Err() error {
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

// hostTime is the time of an agent's host, for package execute.
type hostTime struct{ a *agent }

func (t hostTime) Now() cluster.Instant { return t.a.h.clock() }

// Sleep looks now and then whether it is still wanted.
func (t hostTime) Sleep(ctx context.Context, d time.Duration) {
	for end := t.Now().Add(d); ctx.Err() == nil && t.Now() < end; {
		t.a.w.await(func(goOn func()) { t.a.after(min(end.Sub(t.Now()), 10*time.Millisecond), goOn) })
	}
}

func (t hostTime) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	s := &span{parent: ctx, h: t.a.h, until: t.Now().Add(d)}
	return s, func() { s.err = context.Canceled }
}

func (t hostTime) Go(do func()) (wait func()) {
	w, over := t.a.w, false
	var waiting func()
	t.a.routine(func() {
		do()
		over = true
		if waiting != nil {
			w.after(0, waiting)
		}
	})
	return func() {
		if !over {
			w.await(func(goOn func()) { waiting = goOn })
		}
	}
}

// lock is a sync.Locker for routines.
type lock struct {
	w       *world
	held    bool
	waiting []func()
}

func (l *lock) Lock() {
	for l.held {
		l.w.await(func(goOn func()) { l.waiting = append(l.waiting, goOn) })
	}
	l.held = true
}

func (l *lock) Unlock() {
	l.held = false
	if len(l.waiting) > 0 {
		next := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.w.after(0, next)
	}
}
