package client

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// stragglerTimeout is the extra time that a host gets to respond after the query to another host
// has failed. It is added to the host's latency allowance. It is short because an unreachable host
// must not delay the next poll of the other hosts, which may soon know the primary.
const stragglerTimeout = 20 * time.Millisecond

// A poller remembers how long each host of a source takes to respond, so that polls wait for a
// distant host but not for an unreachable one. The zero value is ready to use.
type poller struct {
	mu          sync.Mutex
	latency     map[string]time.Duration // A host's latency is zero if its last measured query failed.
	isMeasuring map[string]bool
}

// latencyAllowance returns how long a poll waits for a host, in addition to its fixed timeout.
func (p *poller) latencyAllowance(host string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return 2 * p.latency[host]
}

// runAndMeasureLatency runs a query and, if the query succeeds, records its duration as the host's
// latency. Only one query per host is measured at a time. The measured query may continue after ctx
// has ended, until it has run for pollTimeout.
func (p *poller) runAndMeasureLatency(ctx context.Context, host string, query func(context.Context) (succeeded bool)) {
	p.mu.Lock()
	if p.latency == nil {
		p.latency, p.isMeasuring = map[string]time.Duration{}, map[string]bool{}
	}
	wasMeasuring := p.isMeasuring[host]
	p.isMeasuring[host] = true
	p.mu.Unlock()
	if wasMeasuring {
		query(ctx)
		return
	}

	began := time.Now()
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(pollTimeout-time.Since(began), cancel) })()
	succeeded := query(extended)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency[host], p.isMeasuring[host] = 0, false
	if succeeded {
		p.latency[host] = time.Since(began)
	}
}

// queryUntilFirstSuccess queries the hosts concurrently and returns the first successful result. If
// none succeeds, it returns all errors.
func queryUntilFirstSuccess[T any](ctx context.Context, p *poller, hosts []string, query func(context.Context, string) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		host  string
		value T
		err   error
	}
	answers := make(chan answer, len(hosts))
	allowances := map[string]time.Duration{} // It holds only the hosts that have not responded yet.
	for _, host := range hosts {
		allowances[host] = p.latencyAllowance(host)
		go p.runAndMeasureLatency(ctx, host, func(ctx context.Context) bool {
			value, err := query(ctx, host)
			answers <- answer{host, value, err}
			return err == nil
		})
	}

	var none T
	var why []string
	var firstFailure time.Time
	var late <-chan time.Time
	for range hosts {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.value, nil
			}
			if why = append(why, a.err.Error()); len(why) == 1 {
				firstFailure = time.Now()
			}
			delete(allowances, a.host)
			var longest time.Duration
			for _, allowance := range allowances {
				longest = max(longest, allowance)
			}
			late = time.After(time.Until(firstFailure.Add(stragglerTimeout + longest)))
		case <-late:
			return none, errors.New(strings.Join(append(why, "the others do not respond"), "; "))
		case <-ctx.Done():
			return none, errors.New(strings.Join(append(why, ctx.Err().Error()), "; "))
		}
	}
	return none, errors.New(strings.Join(why, "; "))
}
