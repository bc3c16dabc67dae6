package auth

import (
	"maps"
	"sync"
	"time"
)

const (
	maxFailedAttempts   = 10          // failed logins allowed per client address within failureWindow
	failureWindow       = time.Minute // period in which failures are counted
	maxTrackedAddresses = 10_000      // this limit bounds the rate limiter's memory use
)

// failureLimiter counts failed authentication attempts per client address.
type failureLimiter struct {
	mu        sync.Mutex
	byAddress map[string]*failureCount
}

type failureCount struct {
	count int
	until time.Time
}

// retryAfter returns how long an address must wait before its next attempt, or 0 if it need
// not wait.
func (t *failureLimiter) retryAfter(from string, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.byAddress[from]
	if w == nil || w.count < maxFailedAttempts {
		return 0
	}
	return max(w.until.Sub(now), 0)
}

// recordFailure counts a failed attempt from an address.
func (t *failureLimiter) recordFailure(from string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byAddress == nil {
		t.byAddress = map[string]*failureCount{}
	}
	if len(t.byAddress) >= maxTrackedAddresses {
		maps.DeleteFunc(t.byAddress, func(_ string, w *failureCount) bool { return now.After(w.until) })
	}
	if len(t.byAddress) >= maxTrackedAddresses {
		clear(t.byAddress) // Reset the counters to limit memory use. Tokens are too long to guess anyway.
	}
	w := t.byAddress[from]
	if w == nil || now.After(w.until) {
		w = &failureCount{until: now.Add(failureWindow)}
		t.byAddress[from] = w
	}
	w.count++
}
