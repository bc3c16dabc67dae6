package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// resourceChecker runs the resource health checks on this host and tracks their thresholds.
type resourceChecker struct {
	host *hostComponents
	self cluster.NodeName

	gauges  map[string]detect.Gauge
	unknown map[string]string // checks that could not be measured, and why

	passwords map[string]config.Secret // of the Prometheus checks, by name

	diskTime func(dir string) (hoststat.DiskStats, error)

	cpu     hoststat.CPUTimes
	disk    hoststat.DiskStats
	diskAt  cluster.Instant // when disk was read; 0 if never
	diskDir string          // the directory whose disk was read
	load    db.Load
	loadAt  cluster.Instant // when load was read; 0 if not in this epoch
}

// runResourceChecks runs the resource checks periodically until ctx is cancelled.
func (h *hostComponents) runResourceChecks(ctx context.Context, a *Agent) {
	s := &resourceChecker{host: h, self: a.Config.Node, gauges: map[string]detect.Gauge{}, diskTime: hoststat.ReadDiskStats}
	var reported []cluster.CheckBreach
	for next := range clock.Wakeups(ctx, nil) {
		now := a.activeConfig()
		next.Reset(now.config.Health.Every)
		s.passwords = now.passwords.Prometheus
		found := s.measure(ctx, now.config.Health, h.isPrimary(a.Config.Node))
		if ctx.Err() != nil {
			return
		}
		if !slices.Equal(found, reported) {
			a.Log.Info("resource check results changed", "strains", found)
			reported = found
		}
		unknown := s.failedChecks()
		a.postEvent(func(l *loop) {
			l.CheckBreaches = found
			l.Conditions.Set(cluster.CheckUnknown, unknown)
		})
	}
}

// isPrimary reports whether this node is the primary. If there is no record because all nodes are
// in observe mode, the primary is the node whose server accepts writes.
func (h *hostComponents) isPrimary(self cluster.NodeName) bool {
	r, peers := h.executor.ClusterState()
	if own := peers[self].Server; h.observeOnly && r.Primary == "" {
		return own.State == cluster.ServerUp && !own.ReadOnly
	}
	return r.Primary == self && (r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhasePromoting)
}

// measure takes every measurement once and returns the threshold breaches that have lasted long
// enough.
func (s *resourceChecker) measure(ctx context.Context, h config.Health, isPrimary bool) []cluster.CheckBreach {
	s.unknown = map[string]string{}
	ctx, cancel := context.WithTimeout(ctx, max(h.Every, time.Second))
	defer cancel()
	var found []cluster.CheckBreach
	observe := func(t detect.Threshold, v float64) {
		g := s.gauges[t.Name].Observe(v, clock.Now(), t)
		s.gauges[t.Name] = g
	}
	s.measureHost(observe, h)
	if isPrimary {
		s.measureServer(ctx, observe, h)
	} else {
		for _, name := range []string{"connections", "locks", "latency", "errors"} {
			delete(s.gauges, name)
		}
		s.loadAt = 0
	}

	for _, q := range h.Prometheus {
		s.measurePrometheus(ctx, observe, q)
	}
	for _, name := range slices.Sorted(maps.Keys(s.gauges)) {
		if strain := s.gauges[name].Breach(detect.Threshold{Name: name}); strain != nil {
			found = append(found, *strain)
		}
	}
	return found
}

func (s *resourceChecker) failedChecks() string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(s.unknown)) {
		words = append(words, name+": "+s.unknown[name])
	}
	return strings.Join(words, "; ")
}

// measureHost takes the measurements that apply to every data node.
func (s *resourceChecker) measureHost(observe func(detect.Threshold, float64), h config.Health) {
	if cpu, err := hoststat.ReadCPU(); err != nil {
		s.unknown["cpu"] = err.Error()
	} else {
		if percent, ok := cpu.UsagePercent(s.cpu); ok {
			observe(h.Threshold("cpu"), roundToTenth(percent))
		}
		s.cpu = cpu
	}

	if percent, err := hoststat.MemoryPercent(); err != nil {
		s.unknown["memory"] = err.Error()
	} else {
		observe(h.Threshold("memory"), roundToTenth(percent))
	}

	if d := s.host.disk.Load(); d != nil && d.Size > 0 {
		observe(h.Threshold("disk"), roundToTenth(100-float64(d.Free)*100/float64(d.Size)))
		s.measureDiskLatency(observe, h, d.Dir)
	}
}

// measureDiskLatency measures the latency of the data directory's disk. If the kernel has no
// statistics for it, as for a network file system, the check is reported as unknown only if its
// action is failover.
func (s *resourceChecker) measureDiskLatency(observe func(detect.Threshold, float64), h config.Health, dir string) {
	disk, err := s.diskTime(dir)
	now := clock.Now()
	switch {
	case err == nil && s.diskAt != 0 && s.diskDir == dir:
		took := disk.AverageLatency(s.disk, now.Sub(s.diskAt))
		observe(h.Threshold("disk_latency"), roundToTenth(float64(took)/float64(time.Millisecond)))
	case errors.Is(err, hoststat.ErrNoDisk) && h.DiskLatency.Action != config.ActionFailover:
	case err != nil:
		s.unknown["disk_latency"] = err.Error()
	}
	if s.disk, s.diskAt, s.diskDir = disk, now, dir; err != nil {
		s.diskAt = 0
	}
}

// measureServer takes the measurements that apply only to a primary.
func (s *resourceChecker) measureServer(ctx context.Context, observe func(detect.Threshold, float64), h config.Health) {
	if took := s.host.lastWriteDuration.Load(); took > 0 {
		observe(h.Threshold("latency"), float64(time.Duration(took).Milliseconds()))
	}
	load, err := s.host.database.Load(ctx)
	if err != nil {
		return // the server and write checks handle an unresponsive server
	}
	now := clock.Now()
	if load.MaxConnections > 0 {
		observe(h.Threshold("connections"), roundToTenth(float64(load.Connections)*100/float64(load.MaxConnections)))
	}
	observe(h.Threshold("locks"), float64(load.LockWaiters))
	if minutes := now.Sub(s.loadAt).Minutes(); s.loadAt != 0 && minutes > 0 && load.FailedConnections >= s.load.FailedConnections {
		observe(h.Threshold("errors"), roundToTenth(float64(load.FailedConnections-s.load.FailedConnections)/minutes))
	}
	s.load, s.loadAt = load, now
}

// measurePrometheus runs one Prometheus query. If the query fails, the check keeps its previous
// state.
func (s *resourceChecker) measurePrometheus(ctx context.Context, observe func(detect.Threshold, float64), q config.PrometheusQuery) {
	values, err := hoststat.QueryPrometheus(ctx, q.URLWithLogin(s.passwords[q.Name]), strings.ReplaceAll(q.Query, "$node", string(s.self)))
	switch {
	case errors.Is(err, hoststat.ErrNoData):
		s.unknown[q.Name] = err.Error()
	case err != nil:
		s.unknown[q.Name] = fmt.Sprintf("the query failed: %v", err)
	case q.Below != "":
		observe(q.Threshold(), slices.Min(values))
	default:
		observe(q.Threshold(), slices.Max(values))
	}
}

func roundToTenth(v float64) float64 { return float64(int(v*10+0.5)) / 10 }
