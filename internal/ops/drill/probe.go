package drill

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// probeSchedule specifies how often a probe runs, and its timeout.
type probeSchedule struct {
	workers  int           // concurrent workers, so that one hung check does not delay the others
	interval time.Duration // minimum time between the checks of one worker
	timeout  time.Duration // timeout of one check
}

// Each probe uses several workers, because an application's pool has several connections. Do not
// add many more: a hung server would count so many aborted handshakes that it would block this host
// (max_connect_errors).
var (
	databaseSchedule  = probeSchedule{workers: 4, interval: 100 * time.Millisecond, timeout: time.Second}
	healthURLSchedule = probeSchedule{workers: 2, interval: 200 * time.Millisecond, timeout: 2 * time.Second}
)

// probe checks a target repeatedly and records the time of each success and failure.
type probe struct {
	target, name string // the values for ProbeResult.Target and ProbeResult.Name
	check        func(context.Context) error
	schedule     probeSchedule
	workers      sync.WaitGroup

	mu           sync.Mutex
	startedAt    time.Time
	successes    []time.Time // times of the successful checks, oldest first
	failedChecks []failedCheck
}

type failedCheck struct {
	at  time.Time
	why string
}

func newProbe(target, name string, check func(context.Context) error, p probeSchedule) *probe {
	return &probe{target: target, name: name, check: check, schedule: p}
}

// start runs the checks in the background until ctx is done.
func (p *probe) start(ctx context.Context) {
	p.startedAt = time.Now()
	for i := range p.schedule.workers {
		p.workers.Go(func() {
			apart := p.schedule.interval / time.Duration(p.schedule.workers)
			if sleep(ctx, time.Duration(i)*apart) != nil {
				return
			}
			tick := time.NewTicker(p.schedule.interval)
			defer tick.Stop()
			for ctx.Err() == nil {
				p.checkOnce(ctx)
				select {
				case <-ctx.Done():
				case <-tick.C:
				}
			}
		})
	}
}

func (p *probe) checkOnce(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, p.schedule.timeout)
	defer cancel()
	err := p.check(limited)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch now := time.Now(); {
	case err == nil:
		p.successes = append(p.successes, now)
	case ctx.Err() == nil:
		p.failedChecks = append(p.failedChecks, failedCheck{now, failureReason(limited, err)})
	}
}

// failureReason returns the text under which an error is grouped in the report.
func failureReason(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		return "timed out"
	}
	return timeline.ReplaceControlChars(err.Error())
}

// countFailures returns the number of failed checks and the reason for the most recent one.
func (p *probe) countFailures() (n int, lastReason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n = len(p.failedChecks); n > 0 {
		lastReason = p.failedChecks[n-1].why
	}
	return n, lastReason
}

// isStable reports whether a check has succeeded recently and none has failed during the given
// period.
func (p *probe) isStable(period time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fresh := len(p.successes) > 0 && time.Since(p.successes[len(p.successes)-1]) < p.schedule.timeout
	return fresh && (len(p.failedChecks) == 0 || time.Since(p.failedChecks[len(p.failedChecks)-1].at) > period)
}

// result returns the outages and errors that the probe has observed, relative to the time of the
// fault. After a recovery, the measurement ends at the last success: a check that the drill itself has
// cancelled is no outage.
func (p *probe) result(faultAt time.Time, hasRecovered bool) ProbeResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := time.Now()
	if hasRecovered {
		end = p.successes[len(p.successes)-1]
	}
	w := measureOutages(p.successes, p.startedAt, faultAt, end)
	w.Target, w.Name = p.target, p.name
	counts := map[string]int{}
	for _, f := range p.failedChecks {
		if counts[f.why]++; counts[f.why] == 1 {
			w.Errors = append(w.Errors, ErrorCount{Error: f.why})
		}
	}
	for i := range w.Errors {
		w.Errors[i].Times = counts[w.Errors[i].Error]
	}
	return w
}

// checkWithTimeout runs a single check with a short timeout, because the operator is waiting for
// it.
func checkWithTimeout(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return check(ctx)
}

// healthURLChecker is the application's health check endpoint.
type healthURLChecker struct {
	url    string
	client *http.Client
}

func (p healthURLChecker) check(ctx context.Context) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return err
	}
	resp, err := p.client.Do(q)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<20)); err != nil {
		return err
	}
	if resp.StatusCode >= 400 {
		return fmt.Errorf("%s returned %s", p.url, resp.Status)
	}
	return nil
}
