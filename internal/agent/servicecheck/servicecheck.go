// Package servicecheck watches the listeners of a service and schedules its health checks. Package
// serviceprobe runs a check, and package detect applies the thresholds for consecutive failures
// (fall) and successes (rise).
package servicecheck

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/ops/serviceprobe"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// configPollInterval is how often RunChecks looks for a changed configuration.
	configPollInterval = time.Second
	// exitGrace is how long a health check may keep running after its timeout before it counts as
	// stuck.
	exitGrace = 500 * time.Millisecond
)

// CheckOptions configures RunChecks.
type CheckOptions struct {
	Node cluster.NodeName
	// Config returns the active checks, and the passwords of the Prometheus checks by name.
	Config func() ([]config.ServiceCheck, map[string]config.Secret)
	// Report receives the state of all checks: first the state before any check has run, then every
	// change. Calls are never concurrent.
	Report func([]cluster.CheckResult)
	Log    *slog.Logger
}

// PendingResults returns the state of the checks before their first run.
func PendingResults(checks []config.ServiceCheck) (results []cluster.CheckResult) {
	for _, check := range checks {
		results = append(results, newCheckTracker(check).Result())
	}
	return results
}

func newCheckTracker(c config.ServiceCheck) detect.CheckTracker {
	return detect.NewCheckTracker(c.Name, detect.CheckLimits{Every: c.Every, Timeout: c.Timeout, Fall: c.Fall, Rise: c.Rise})
}

// RunChecks runs the health checks until ctx is done. Each check has its own goroutine, so a slow
// check does not delay the others. If a configuration reload changes the checks, all of them are
// reset to the pending state.
func RunChecks(ctx context.Context, o CheckOptions) {
	runChecks(ctx, o, func(ctx context.Context, check config.ServiceCheck) serviceprobe.Result {
		_, passwords := o.Config()
		return serviceprobe.Run(ctx, check, o.Node, passwords[check.Name])
	})
}

// probeFunc runs a check once.
type probeFunc func(context.Context, config.ServiceCheck) serviceprobe.Result

func runChecks(ctx context.Context, o CheckOptions, probe probeFunc) {
	for ctx.Err() == nil {
		checks, _ := o.Config()
		s := scheduler{options: o, probe: probe, results: PendingResults(checks)}
		o.Report(slices.Clone(s.results))

		untilChanged, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		for i, check := range checks {
			running.Go(func() { s.repeatCheck(untilChanged, i, check) })
		}
		for clock.Sleep(ctx, clock.TimeUntilNextTick(configPollInterval)) {
			if current, _ := o.Config(); !reflect.DeepEqual(current, checks) {
				break
			}
		}
		cancel()
		running.Wait()
	}
}

// scheduler runs the configured health checks. It is replaced when their configuration changes.
type scheduler struct {
	options CheckOptions
	probe   probeFunc

	mu      sync.Mutex
	results []cluster.CheckResult
}

// repeatCheck runs one check periodically until ctx is done. The interval is measured between the
// starts of two runs, and a run never starts before the previous one has ended.
//
// A killed command does not exit while it waits for a failed disk or an NFS server. The check then
// fails in every round until the command exits. The goroutine that waits for such a command is the
// only one that can outlive ctx.
func (s *scheduler) repeatCheck(ctx context.Context, index int, check config.ServiceCheck) {
	tracker := newCheckTracker(check)
	finished := make(chan serviceprobe.Result, 1)
	isStuck := false
	for next := range clock.Wakeups(ctx, nil) {
		next.Reset(check.Every)
		if isStuck && len(finished) > 0 {
			<-finished // ignore the result, because it is outdated
			isStuck = false
		}
		result := serviceprobe.Result{Outcome: serviceprobe.Failed,
			Detail: fmt.Sprintf("timed out after %s, and the run has not ended yet", check.Timeout)}
		if !isStuck {
			go func() { finished <- s.probe(ctx, check) }()
			isStuck = !awaitResult(ctx, finished, check.Timeout, &result)
		}
		if ctx.Err() != nil {
			return
		}
		tracker = tracker.Observe(result.Outcome, result.Detail, clock.Now())
		s.publishResult(index, tracker.Result())
	}
}

// awaitResult waits for a running check and stores its outcome in result. When timeout passes or
// ctx is done, it waits for exitGrace more. It returns false if the check has still not ended.
func awaitResult(ctx context.Context, finished <-chan serviceprobe.Result, timeout time.Duration, result *serviceprobe.Result) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case *result = <-finished:
		return true
	case <-ctx.Done():
	}
	select {
	case *result = <-finished:
		return true
	case <-time.After(exitGrace):
		return false
	}
}

// publishResult reports the state of all checks if the state of this check has changed.
func (s *scheduler) publishResult(index int, result cluster.CheckResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.results[index]
	if result == previous {
		return
	}
	if result.State != previous.State {
		s.options.Log.Info("a health check of the service changed state", "check", result.Name, "state", result.State, "detail", result.Detail)
	}
	s.results[index] = result
	s.options.Report(slices.Clone(s.results))
}
