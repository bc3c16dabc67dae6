package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// mostSteps is how many steps of a switch are shown.
const mostSteps = 60

// shownFor is how long the steps are shown after the last one.
const shownFor = 10 * time.Minute

// Step is one thing that has just become so, on a node or of the cluster.
type Step struct {
	At   time.Duration // since the switch began
	Node cluster.NodeName
	Text string // one of the pages' texts
	Of   string // what is put into it
}

// film notes how a switch goes on, for as long as somebody looks.
type film struct {
	live *api.LiveState
	now  func() time.Time

	mu      sync.Mutex
	viewers int
	stop    func()
	looks   uint64
	before  api.Status
	began   time.Time // the switch that goes on, or was the last; zero: none was seen
	steps   []Step
	ended   time.Time     // when the newest of them was seen
	moved   chan struct{} // closed when there may be something new

	gallery gallery
	past    past
}

func newFilm(live *api.LiveState, now func() time.Time) *film {
	return &film{live: live, now: now, moved: make(chan struct{})}
}

// enter counts somebody who looks, and begins the film with the first one.
func (f *film) enter() (leave func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.viewers++; f.viewers == 1 {
		ctx, stop := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); f.run(ctx) }()
		f.stop = func() { stop(); <-done }
	}
	return sync.OnceFunc(func() {
		f.mu.Lock()
		f.viewers--
		var stop func()
		if f.viewers == 0 {
			stop, f.stop = f.stop, nil
		}
		f.mu.Unlock()
		if stop != nil {
			stop()
		}
	})
}

// run looks at the cluster whenever something happens, often during a switch.
func (f *film) run(ctx context.Context) {
	_, more := f.live.EventsSince(0)
	for {
		going := f.take()
		pause := calmly
		if going {
			pause = quickly
		}
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-more:
			_, more = f.live.EventsSince(0)
		case <-timer.C:
		}
		timer.Stop()
	}
}

// take notes what has changed since the look before, and wakes those who wait.
func (f *film) take() (going bool) {
	snap, ok := f.live.Snapshot()
	if !ok {
		return false
	}
	now := api.NewStatus(snap)
	f.mu.Lock()
	defer f.mu.Unlock()
	going = now.HasRecord && now.Phase != cluster.PhaseSteady
	if going && f.before.Phase == cluster.PhaseSteady || f.began.IsZero() && going {
		f.began, f.steps = f.now(), nil
	}
	if !f.began.IsZero() && f.before.HasRecord {
		at := f.now().Sub(f.began)
		for _, step := range changes(f.before, now) {
			if len(f.steps) < mostSteps {
				step.At = at
				f.steps, f.ended = append(f.steps, step), f.now()
			}
		}
	}
	if f.now().Sub(f.began) > time.Minute && !going {
		f.began = time.Time{} // what changes from now on is of no switch
	}
	f.before = now
	f.looks++
	close(f.moved)
	f.moved = make(chan struct{})
	return going
}

// wait returns when there may be something new; false once ctx has ended.
func (f *film) wait(ctx context.Context) bool {
	f.mu.Lock()
	moved := f.moved
	f.mu.Unlock()
	select {
	case <-moved:
		return true
	case <-ctx.Done():
		return false
	}
}

// looked counts the looks at the cluster: what was drawn after the newest is up to date.
func (f *film) looked() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.looks
}

// shown are the steps of the last switch that was seen.
func (f *film) shown() []Step {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now().Sub(f.ended) > shownFor {
		return nil
	}
	return slices.Clone(f.steps)
}

// changes are the steps from one look to the next.
func changes(a, b api.Status) []Step {
	var all []Step
	if a.Epoch != b.Epoch || a.Phase != b.Phase {
		all = append(all, Step{Text: phases[b.Phase], Of: string(phaseOf(b))})
	}
	for _, now := range b.Nodes {
		i := slices.IndexFunc(a.Nodes, func(r api.NodeStatus) bool { return r.Name == now.Name })
		if i < 0 {
			continue
		}
		say := func(is bool, text, of string) {
			if is {
				all = append(all, Step{Node: now.Name, Text: text, Of: of})
			}
		}
		was := a.Nodes[i]
		say(was.Part != api.RoleUnreachable && now.Part == api.RoleUnreachable, "its agent has fallen silent", "")
		say(was.Part == api.RoleUnreachable && now.Part != api.RoleUnreachable, "its agent is back", "")
		say(was.Server != now.Server, "its server is %s", string(now.Server))
		say(was.Gate != now.Gate, "its gate for clients: %s", gateText(now.Gate))
		say(!was.ReadOnly && now.ReadOnly, "its server takes no writes", "")
		say(was.ReadOnly && !now.ReadOnly, "its server takes writes", "")
		say(was.Follows != now.Follows && now.Follows != "", "follows %s", now.Follows)
		gone, come := minus(was.Addresses, now.Addresses), minus(now.Addresses, was.Addresses)
		say(len(gone) > 0, "gives up %s", strings.Join(gone, ", "))
		say(len(come) > 0, "has %s", strings.Join(come, ", "))
	}
	for _, now := range b.Endpoints {
		i := slices.IndexFunc(a.Endpoints, func(l cluster.EndpointStatus) bool { return l.Endpoint == now.Endpoint && l.On == now.On })
		if i >= 0 && a.Endpoints[i].To != now.To && now.To != "" {
			all = append(all, Step{Text: "%s", Of: fmt.Sprintf("%s → %s", now.Endpoint, now.To)})
		}
	}
	return all
}

func phaseOf(s api.Status) cluster.NodeName {
	if s.Phase == cluster.PhaseHandoff {
		return s.Candidate
	}
	return s.Primary
}

func minus(all, without []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(without, s) })
}
