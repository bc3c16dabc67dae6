package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
)

// maxSteps is the maximum number of steps that are shown for a switch.
const maxSteps = 60

// stepRetention is how long the steps of a switch remain visible after its last step.
const stepRetention = 10 * time.Minute

// ProgressStep is one change of a node or of the cluster during a switch.
type ProgressStep struct {
	At   time.Duration // time since the switch started
	Node cluster.NodeName
	Text string // translatable format string
	Arg  string // argument for the format string
}

// switchProgress records the steps of a switch while at least one page is open.
type switchProgress struct {
	live *server.LiveState
	now  func() time.Time

	mu         sync.Mutex
	viewers    int
	stop       func()
	pollCount  uint64
	previous   api.Status
	began      time.Time // start of the current or last switch; zero if none was seen
	steps      []ProgressStep
	lastStepAt time.Time     // when the newest step was seen
	changed    chan struct{} // closed after each poll

	renders renderCache
	history historyCache
}

func newSwitchProgress(live *server.LiveState, now func() time.Time) *switchProgress {
	return &switchProgress{live: live, now: now, changed: make(chan struct{})}
}

// addViewer registers an open page and returns a function that unregisters it. Polling runs while
// there is at least one viewer.
func (f *switchProgress) addViewer() (leave func()) {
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

// run polls the cluster's status after every event and on a timer, which is faster during a switch.
func (f *switchProgress) run(ctx context.Context) {
	_, more := f.live.EventsSince(0)
	for {
		switching := f.poll()
		pause := idlePollInterval
		if switching {
			pause = switchPollInterval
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

// poll records the changes since the previous poll and wakes up the waiting viewers. It reports
// whether a switch is in progress.
func (f *switchProgress) poll() (switching bool) {
	snap, ok := f.live.Snapshot()
	if !ok {
		return false
	}
	now := api.NewStatus(snap)
	f.mu.Lock()
	defer f.mu.Unlock()
	switching = now.HasRecord && now.Phase != cluster.PhaseSteady
	if switching && f.previous.Phase == cluster.PhaseSteady || f.began.IsZero() && switching {
		f.began, f.steps = f.now(), nil
	}
	if !f.began.IsZero() && f.previous.HasRecord {
		at := f.now().Sub(f.began)
		for _, step := range stepsBetween(f.previous, now) {
			if len(f.steps) < maxSteps {
				step.At = at
				f.steps, f.lastStepAt = append(f.steps, step), f.now()
			}
		}
	}
	if f.now().Sub(f.began) > time.Minute && !switching {
		f.began = time.Time{} // later changes do not belong to this switch
	}
	f.previous = now
	f.pollCount++
	close(f.changed)
	f.changed = make(chan struct{})
	return switching
}

// wait blocks until the next poll. It returns false if ctx is canceled.
func (f *switchProgress) wait(ctx context.Context) bool {
	f.mu.Lock()
	moved := f.changed
	f.mu.Unlock()
	select {
	case <-moved:
		return true
	case <-ctx.Done():
		return false
	}
}

// generation returns the number of polls so far. A page that was rendered after the latest poll is
// up to date.
func (f *switchProgress) generation() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pollCount
}

// recentSteps returns the steps of the last observed switch, unless they are older than
// stepRetention.
func (f *switchProgress) recentSteps() []ProgressStep {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now().Sub(f.lastStepAt) > stepRetention {
		return nil
	}
	return slices.Clone(f.steps)
}

// stepsBetween returns the steps that lead from status a to status b.
func stepsBetween(a, b api.Status) []ProgressStep {
	var all []ProgressStep
	if a.Epoch != b.Epoch || a.Phase != b.Phase {
		all = append(all, ProgressStep{Text: phaseTexts[b.Phase], Arg: string(phaseSubject(b))})
	}
	for _, now := range b.Nodes {
		i := slices.IndexFunc(a.Nodes, func(r api.NodeStatus) bool { return r.Name == now.Name })
		if i < 0 {
			continue
		}
		addIf := func(is bool, text, of string) {
			if is {
				all = append(all, ProgressStep{Node: now.Name, Text: text, Arg: of})
			}
		}
		was := a.Nodes[i]
		addIf(was.RuntimeRole != api.RoleUnreachable && now.RuntimeRole == api.RoleUnreachable, "its agent stopped responding", "")
		addIf(was.RuntimeRole == api.RoleUnreachable && now.RuntimeRole != api.RoleUnreachable, "its agent responds again", "")
		addIf(was.Server != now.Server, "its server is %s", string(now.Server))
		addIf(was.Gate != now.Gate, "its gate for clients: %s", gateText(now.Gate))
		addIf(!was.ReadOnly && now.ReadOnly, "its server is read-only", "")
		addIf(was.ReadOnly && !now.ReadOnly, "its server is writable", "")
		addIf(was.Source != now.Source && now.Source != "", "replicates from %s", now.Source)
		removed, added := difference(was.Addresses, now.Addresses), difference(now.Addresses, was.Addresses)
		addIf(len(removed) > 0, "releases %s", strings.Join(removed, ", "))
		addIf(len(added) > 0, "binds %s", strings.Join(added, ", "))
	}
	for _, now := range b.Endpoints {
		i := slices.IndexFunc(a.Endpoints, func(l cluster.EndpointStatus) bool { return l.Endpoint == now.Endpoint && l.On == now.On })
		if i >= 0 && a.Endpoints[i].To != now.To && now.To != "" {
			all = append(all, ProgressStep{Text: "%s", Arg: fmt.Sprintf("%s → %s", now.Endpoint, now.To)})
		}
	}
	return all
}

func phaseSubject(s api.Status) cluster.NodeName {
	if s.Phase == cluster.PhaseHandoff {
		return s.Candidate
	}
	return s.Primary
}

func difference(all, without []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(without, s) })
}
