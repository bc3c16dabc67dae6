// Package healthcheck runs the resource health checks that the `health` block of the configuration
// defines. It measures the host and the server, queries Prometheus, and reports the limits that
// have been exceeded for long enough. Package decide determines whether an exceeded limit causes a
// failover.
package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Host gives the health checks access to the agent's own measurements of the host and its server.
type Host interface {
	IsPrimary() bool
	// Disk returns the latest state of the data directory's disk, or nil if it is not known yet.
	Disk() *detect.DiskState
	// LastWriteDuration returns how long the last write probe took, or 0 if none has succeeded in
	// this epoch.
	LastWriteDuration() time.Duration
	ServerLoad(ctx context.Context) (db.LoadCounters, error)
}

// Options configures the health checks.
type Options struct {
	Node cluster.NodeName
	Host Host
	// Config returns the active configuration, and the passwords of the Prometheus checks by name.
	Config func() (config.Health, map[string]config.Secret)
	// Report receives the result of every round: the exceeded limits, and a description of the
	// checks that could not be measured and of those that have not exceeded their limit for long enough.
	Report func(breaches []cluster.CheckBreach, unknown, pending string)
	Clock  clock.Clock
	Log    *slog.Logger
}

// Run runs the checks periodically until ctx is cancelled.
func Run(ctx context.Context, o Options) {
	c := newChecker(o.Node, o.Host)
	c.clock = o.Clock
	var logged []cluster.CheckBreach
	for next := range clock.Wakeups(ctx, nil) {
		health, passwords := o.Config()
		next.Reset(health.Every)
		c.passwords = passwords
		breaches := c.runAllChecks(ctx, health, o.Host.IsPrimary())
		if ctx.Err() != nil {
			return
		}
		if !slices.Equal(breaches, logged) {
			o.Log.Info("resource check results changed", "strains", breaches)
			logged = breaches
		}
		o.Report(breaches, c.describeUnmeasuredChecks(), c.describePendingChecks())
	}
}

// checker holds the state of the checks between two rounds.
type checker struct {
	self          cluster.NodeName
	host          Host
	passwords     map[string]config.Secret // passwords of the Prometheus checks, by check name
	readDiskStats func(dir string) (hoststat.DiskStats, error)

	gauges        map[string]detect.ThresholdTracker
	measureErrors map[string]string // checks that could not be measured, and why
	previous      previousCounters
	clock         clock.Clock
}

func newChecker(self cluster.NodeName, host Host) *checker {
	return &checker{self: self, host: host, readDiskStats: hoststat.ReadDiskStats, gauges: map[string]detect.ThresholdTracker{}}
}

// runAllChecks runs every health check once. It returns the checks whose limit has been exceeded for
// long enough.
func (c *checker) runAllChecks(ctx context.Context, h config.Health, isPrimary bool) []cluster.CheckBreach {
	c.measureErrors = map[string]string{}
	ctx, cancel := context.WithTimeout(ctx, max(h.Every, time.Second))
	defer cancel()
	r := measurementRound{checker: c, health: h, disk: c.host.Disk(),
		serverLoad: sync.OnceValues(func() (db.LoadCounters, error) { return c.host.ServerLoad(ctx) })}
	if !isPrimary {
		c.previous.loadAt = 0
	}
	for _, check := range builtinChecks {
		if check.primaryOnly && !isPrimary {
			delete(c.gauges, check.name)
			continue
		}
		value, err := check.measure(r)
		c.recordMeasurement(h.Threshold(check.name), roundToTenth(value), err)
	}
	for _, q := range h.Prometheus {
		value, err := c.queryPrometheus(ctx, q)
		c.recordMeasurement(q.Threshold(), value, err)
	}

	var breaches []cluster.CheckBreach
	for _, name := range slices.Sorted(maps.Keys(c.gauges)) {
		if b := c.gauges[name].CurrentBreach(detect.Threshold{Name: name}); b != nil {
			breaches = append(breaches, *b)
		}
	}
	return breaches
}

// recordMeasurement stores the result of one measurement. After an error, the check keeps its previous state.
func (c *checker) recordMeasurement(t detect.Threshold, value float64, err error) {
	switch {
	case err == nil:
		c.gauges[t.Name] = c.gauges[t.Name].Observe(value, c.clock.Now(), t)
	case !errors.Is(err, errNoValue):
		c.measureErrors[t.Name] = err.Error()
	}
}

// describeUnmeasuredChecks describes the checks that could not be measured in the last round.
func (c *checker) describeUnmeasuredChecks() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(c.measureErrors)) {
		parts = append(parts, name+": "+c.measureErrors[name])
	}
	return strings.Join(parts, "; ")
}

// describePendingChecks omits the CPU, because short peaks are normal.
func (c *checker) describePendingChecks() string {
	return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(c.gauges)), func(name string) bool { return name == "cpu" || !c.gauges[name].IsPending() }), ", ")
}

// queryPrometheus runs one Prometheus query and returns its worst value.
func (c *checker) queryPrometheus(ctx context.Context, q config.PrometheusQuery) (float64, error) {
	value, err := hoststat.QueryWorstPrometheusValue(ctx, q.URLWithLogin(c.passwords[q.Name]), q.Query, string(c.self), q.Threshold().IsLowerBound)
	if err != nil && !errors.Is(err, hoststat.ErrNoData) {
		return 0, fmt.Errorf("the query failed: %w", err)
	}
	return value, err
}

func roundToTenth(v float64) float64 { return float64(int(v*10+0.5)) / 10 }
