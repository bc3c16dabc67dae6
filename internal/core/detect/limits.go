package detect

import (
	"errors"
	"fmt"
	"time"
)

// HealthCheckLimits holds the intervals and thresholds of a health check. A zero field means its
// default.
type HealthCheckLimits struct {
	// Normal, Suspect and Critical are the probe intervals. Normal (default 1s) applies while the
	// check passes. Suspect (default 250ms) applies after the first failure. Critical (default
	// 100ms) applies after the second failure, while the state is down, and during recovery.
	Normal, Suspect, Critical time.Duration
	// Failures is the number of consecutive failures that set the state to down (default 3). For
	// server checks and user-defined checks, only refused probes count as such failures. For their
	// timeouts, HangTimeout applies instead.
	Failures int
	// RecoverAfter is the number of consecutive responses that change the state from down to up
	// (default 2). A single failure during this recovery sets the state to down again.
	RecoverAfter int
	// HangTimeout is how long a probed server may go without responding before the state is down
	// (default 3s). The time is counted from the server's last response.
	HangTimeout time.Duration
	// SlowAfter is how long a probe may be in flight before the state is suspect. The default is
	// the smaller of Suspect and HangTimeout.
	SlowAfter time.Duration
	// MaxObserverDelay is how late the loop that runs the probes (the observer) may be. The default
	// is a quarter of HangTimeout. A longer delay counts as a pause of the observer, and is not
	// evidence against the server.
	MaxObserverDelay time.Duration
}

// The fixed default values of HealthCheckLimits. The other defaults are derived from other fields.
const (
	defaultNormalInterval   = time.Second
	defaultSuspectInterval  = 250 * time.Millisecond
	defaultCriticalInterval = 100 * time.Millisecond
	defaultHangTimeout      = 3 * time.Second
	defaultFailures         = 3
	defaultRecoverAfter     = 2
)

func (l HealthCheckLimits) withDefaults() HealthCheckLimits {
	setDefaultIfZero(&l.Normal, defaultNormalInterval)
	setDefaultIfZero(&l.Suspect, min(l.Normal, defaultSuspectInterval))
	setDefaultIfZero(&l.Critical, min(l.Suspect, defaultCriticalInterval))
	setDefaultIfZero(&l.HangTimeout, defaultHangTimeout)
	setDefaultIfZero(&l.SlowAfter, min(l.Suspect, l.HangTimeout))
	setDefaultIfZero(&l.MaxObserverDelay, l.HangTimeout/4)
	setDefaultIfZero(&l.Failures, defaultFailures)
	setDefaultIfZero(&l.RecoverAfter, defaultRecoverAfter)
	return l
}

func setDefaultIfZero[T time.Duration | int](v *T, defaultValue T) {
	if *v == 0 {
		*v = defaultValue
	}
}

// Validate returns an error that names every invalid field and its valid range. Zero fields are
// validated with their defaults.
func (l HealthCheckLimits) Validate() error {
	var errs []error
	check := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}

	l = l.withDefaults()
	check(l.Normal < 0, "normal: %s must not be negative", l.Normal)
	check(l.Suspect < 0, "suspect: %s must not be negative", l.Suspect)
	check(l.Critical < 0, "critical: %s must not be negative", l.Critical)
	check(l.Suspect > l.Normal, "suspect: %s must be at most normal, %s: a suspect node is probed more often", l.Suspect,
		l.Normal)
	check(l.Critical > l.Suspect, "critical: %s must be at most suspect, %s", l.Critical, l.Suspect)
	check(l.Failures < 2, "failures: %d must be at least 2: a single lost probe proves nothing", l.Failures)
	check(l.RecoverAfter < 1, "recover: %d must be at least 1", l.RecoverAfter)
	check(l.HangTimeout < 0, "hang: %s must not be negative", l.HangTimeout)
	check(l.SlowAfter < 0 || l.SlowAfter > l.HangTimeout, "slow: %s must be from 0s to hang, %s", l.SlowAfter, l.HangTimeout)
	check(l.MaxObserverDelay < 0 || l.MaxObserverDelay > l.HangTimeout, "pause: %s must be from 0s to hang, %s", l.MaxObserverDelay, l.HangTimeout)
	return errors.Join(errs...)
}
