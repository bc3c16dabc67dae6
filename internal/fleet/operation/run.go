package operation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/internal/api"
)

const (
	defaultPollInterval = 250 * time.Millisecond
	// defaultPlanGracePeriod is how long planning waits for a precondition before it refuses a
	// cluster. Brief replication lag therefore does not cause a refusal.
	defaultPlanGracePeriod = 3 * time.Second
	// MaxConcurrentClusters is the number of clusters that are queried or paused at the same time.
	MaxConcurrentClusters = 32
)

// Options set the pace of an operation.
type Options struct {
	Parallel int // the number of clusters that are changed at the same time
	// Pause is how long a cluster is observed after its changes, and in a roll after each node.
	Pause time.Duration
	// Timeout limits the time for which a step may make no progress.
	Timeout time.Duration
	// Canary is the cluster that is changed first, before any other cluster starts. By default, it
	// is the first cluster that needs a switchover.
	Canary string
	// If Independent is true, all clusters are changed, even after a problem or a failover in one
	// of them. No cluster goes first as a canary.
	Independent bool
	Journal     *RollJournal
	// Notify receives the progress. Calls do not overlap.
	Notify func(Event)
}

// EventKind is the type of an Event.
type EventKind int

// The kinds of events.
const (
	EventStep   EventKind = iota // a change begins
	EventWait                    // a condition is not met yet; repeated at every poll
	EventOutput                  // a line of the command's output
	EventEnded                   // the work on a cluster has ended
)

// An Event reports the progress in one cluster.
type Event struct {
	Kind    EventKind
	Cluster string
	Text    string
	// Total is the number of clusters that need changes. Ended is how many of them are finished.
	Ended, Total int
}

// A Run is one execution of an operation on several clusters.
type Run struct {
	Options
	goal     Goal
	clusters []*clusterRun
	hosts    hostLocks
	stopped  atomic.Bool

	// Tests replace these fields.
	pollInterval, planGracePeriod time.Duration
	runCommand                    func(ctx context.Context, clusterName string, n api.NodeStatus, print func(string)) error

	notifyMu     sync.Mutex
	ended, total int
}

// NewRun returns a run of the operation that goal defines, on the given clusters. Call Plan, and
// then Execute.
func NewRun(goal Goal, clusters []Cluster, o Options) *Run {
	r := &Run{Options: o, goal: goal, pollInterval: defaultPollInterval, planGracePeriod: defaultPlanGracePeriod}
	if roll, isRoll := goal.(Roll); isRoll {
		r.runCommand = roll.Command.run
	}
	for _, c := range clusters {
		r.clusters = append(r.clusters, &clusterRun{agentSession: agentSession{Cluster: c}, run: r, result: Result{Cluster: c.Name}})
	}
	return r
}

// Plan returns what the run would do in each cluster, in the order of execution. It changes nothing.
func (r *Run) Plan(ctx context.Context) []Result {
	forEachCluster(r.clusters, MaxConcurrentClusters, func(c *clusterRun) {
		if err := c.plan(ctx); err != nil {
			c.result.setProblem(err)
		}
	})
	if i := r.chooseCanary(); i > 0 && !r.Independent {
		canary := r.clusters[i]
		r.clusters = slices.Insert(slices.Delete(r.clusters, i, i+1), 0, canary)
	}
	return r.results()
}

// chooseCanary returns the index of the cluster that goes first, or -1 if the order is irrelevant.
func (r *Run) chooseCanary() int {
	for _, isSuitable := range []func(Result) bool{
		func(c Result) bool { return c.Cluster == r.Canary },
		// If an earlier roll stopped at a node, the command must succeed on that node before it
		// runs in other clusters.
		func(c Result) bool { return r.runCommand != nil && len(c.Maintenance) > 0 },
		func(c Result) bool { return c.Plan.MovesTo != "" },
	} {
		if i := slices.IndexFunc(r.clusters, func(c *clusterRun) bool { return c.result.State == StatePlanned && isSuitable(c.result) }); i >= 0 {
			return i
		}
	}
	return -1
}

// Execute changes the clusters that the plan accepted, and returns the results for all clusters.
// The canary cluster is changed first, on its own. After the first problem, no further cluster
// starts.
func (r *Run) Execute(ctx context.Context) []Result {
	planned := slices.DeleteFunc(slices.Clone(r.clusters), func(c *clusterRun) bool { return c.result.State != StatePlanned })
	r.total = len(planned)
	alone := min(len(planned), 1)
	if r.Independent {
		alone = 0
	}
	execute := func(c *clusterRun) { r.executeCluster(ctx, c) }
	forEachCluster(planned[:alone], 1, execute)
	forEachCluster(planned[alone:], r.Parallel, execute)
	r.finish(context.WithoutCancel(ctx))
	return r.results()
}

func (r *Run) executeCluster(ctx context.Context, c *clusterRun) {
	if r.hasStopped() || ctx.Err() != nil {
		c.result.State, c.result.Problem = StateStopped, "not started"
		return
	}
	defer c.releaseHost()
	c.result.State = StateDone
	if err := c.execute(ctx); err != nil {
		r.stopped.Store(true)
		c.result.setProblem(err)
		c.cleanUp(ctx)
	}
	c.notify(EventEnded, appendReason(string(c.result.State), c.result.Problem))
}

func (r *Run) hasStopped() bool { return r.stopped.Load() && !r.Independent }

// finish completes the results with each cluster's final state and outages, and deletes the journal
// if no work remains.
func (r *Run) finish(ctx context.Context) {
	isComplete := !slices.ContainsFunc(r.clusters, func(c *clusterRun) bool {
		return c.result.State != StateDone && c.result.State != StateUnchanged
	})
	forEachCluster(r.clusters, MaxConcurrentClusters, func(c *clusterRun) {
		if !c.planned.HasRecord || r.Independent {
			return
		}
		err := c.collectOutages(ctx)
		if isComplete {
			err = errors.Join(err, r.Journal.remove(c.planned))
		}
		if err != nil && !c.result.State.IsProblem() {
			c.result.setProblem(err)
		}
	})
}

func (r *Run) results() []Result {
	all := []Result{}
	for _, c := range r.clusters {
		all = append(all, c.result)
	}
	return all
}

func (r *Run) notify(e Event) {
	r.notifyMu.Lock()
	defer r.notifyMu.Unlock()
	if e.Kind == EventEnded {
		r.ended++
	}
	if e.Ended, e.Total = r.ended, r.total; r.Notify != nil {
		r.Notify(e)
	}
}

// forEachCluster calls do for the clusters in order, with at most limit calls at the same time.
func forEachCluster(clusters []*clusterRun, limit int, do func(*clusterRun)) {
	var g errgroup.Group
	g.SetLimit(cmp.Or(limit, 1))
	for _, c := range clusters {
		g.Go(func() error { do(c); return nil })
	}
	_ = g.Wait() // no call returns an error
}

// hostLocks allows one cluster at a time to work on a host.
type hostLocks struct{ byAddress sync.Map }

func (h *hostLocks) lockFor(address string) chan struct{} {
	lock, _ := h.byAddress.LoadOrStore(address, make(chan struct{}, 1))
	return lock.(chan struct{})
}

func (h *hostLocks) acquire(ctx context.Context, address string) error {
	select {
	case h.lockFor(address) <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *hostLocks) release(address string) { <-h.lockFor(address) }
