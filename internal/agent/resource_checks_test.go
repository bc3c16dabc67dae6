package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
)

// fakeLoadServer is a fake server that only reports its load.
type fakeLoadServer struct {
	db.Server
	load db.Load
	err  error
}

func (l *fakeLoadServer) Load(context.Context) (db.Load, error) { return l.load, l.err }

// Each check breaches its threshold and then recovers. No minimum duration is configured, so the
// first measurement counts.
func TestResourceChecks_RaiseAndClearBreaches(t *testing.T) {
	value := "7"
	prometheus := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query().Get("query"); q != `load{node="db1"}` {
			t.Errorf("unexpected query %s", q)
		}
		if value == "" {
			http.Error(w, "no", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[1,"1"]},{"metric":{},"value":[1,%q]}]}}`, value)
	}))

	defer prometheus.Close()
	server := &fakeLoadServer{load: db.Load{Connections: 196, MaxConnections: 200, LockWaiters: 60}}
	h := &hostComponents{database: server}
	h.disk.Store(&detect.Disk{Dir: "/d", Free: 5, Size: 100})
	h.lastWriteDuration.Store(int64(3e9))
	s := &resourceChecker{host: h, self: "db1", gauges: map[string]detect.Gauge{},
		diskTime: func(string) (hoststat.DiskStats, error) { return hoststat.DiskStats{}, nil }}
	settings := config.Health{
		Connections: config.ResourceCheck{Above: 95}, Locks: config.ResourceCheck{Above: 50}, Latency: config.ResourceCheck{Above: 1000},
		Disk:       config.ResourceCheck{Above: 90},
		Prometheus: []config.PrometheusQuery{{Name: "load", URL: prometheus.URL, Query: `load{node="$node"}`, Above: "5"}},
	}

	find := func(serves bool, want ...string) {
		t.Helper()
		var got []string
		for _, f := range s.measure(t.Context(), settings, serves) {
			got = append(got, f.Detail)
		}
		if g, w := strings.Join(got, "\n"), strings.Join(want, "\n"); g != w {
			t.Errorf("found\n%s\nwant\n%s", g, w)
		}
	}

	const (
		connections = "connections: 98 % of the connections are in use, above 95 for 0s"
		disk        = "disk: 95 % of the disk space is in use, above 90 for 0s"
		latency     = "latency: 3000 ms for a small write, above 1000 for 0s"
		load        = "load: 7, above 5 for 0s"
		locks       = "locks: 60 sessions are waiting for table locks, above 50 for 0s"
	)

	find(true, connections, disk, latency, load, locks)
	find(false, disk, load) // primary-only checks do not apply to a replica
	if s.failedChecks() != "" {
		t.Errorf("all checks ran, but some are reported as failed: %s", s.failedChecks())
	}
	value = "" // Prometheus fails, so the check keeps its state
	find(false, disk, load)
	if !strings.HasPrefix(s.failedChecks(), "load: ") {
		t.Errorf("Prometheus failed, but the failed checks are %q", s.failedChecks())
	}
	value = "2"
	find(false, disk)
	server.load.Connections, server.load.LockWaiters = 5, 0
	h.lastWriteDuration.Store(int64(1e6))
	find(true, disk)
	server.err = errors.New("no answer")
	find(true, disk)
}

// Disk latency is computed from the change of the kernel's counters since the previous measurement.
func TestResourceChecks_DiskLatency(t *testing.T) {
	var now hoststat.DiskStats
	var fails error
	h := &hostComponents{}
	h.disk.Store(&detect.Disk{Dir: "/d", Free: 50, Size: 100})
	s := &resourceChecker{host: h, gauges: map[string]detect.Gauge{},
		diskTime: func(string) (hoststat.DiskStats, error) { return now, fails }}
	settings := config.Health{DiskLatency: config.ResourceCheck{Above: 500}}
	find := func(what, want, unknown string) {
		t.Helper()
		got := ""
		for _, f := range s.measure(t.Context(), settings, false) {
			got += f.Detail
		}
		if got != want || s.failedChecks() != unknown {
			t.Errorf("%s: got breaches %q and failed checks %q; want %q and %q", what, got, s.failedChecks(), want, unknown)
		}
	}

	const slow = "disk_latency: 600 ms per disk request, above 500 for 0s"
	find("first measurement", "", "")
	now = hoststat.DiskStats{Requests: 10, TotalTime: 6 * time.Second}
	find("ten requests took 600 ms each", slow, "")
	now.Requests, now.TotalTime = 20, 7*time.Second
	find("ten more took 100 ms each", "", "")
	fails = hoststat.ErrNoDisk
	find("no disk statistics, default action", "", "")
	settings.DiskLatency.Action = config.ActionFailover
	find("no disk statistics, failover action", "", "disk_latency: the directory is not on a local disk")
	fails, now = nil, hoststat.DiskStats{Requests: 30, TotalTime: time.Hour}
	find("earlier counters are discarded after an error", "", "")
}

// The error rate is computed from the increase of failed connections since the previous
// measurement.
func TestResourceChecks_ConnectionErrorRate(t *testing.T) {
	server := &fakeLoadServer{load: db.Load{FailedConnections: 1e6}}
	s := &resourceChecker{host: &hostComponents{database: server}, gauges: map[string]detect.Gauge{}}
	find := func(what string, want bool) {
		t.Helper()
		found := s.measure(t.Context(), config.Health{Errors: config.ResourceCheck{Above: 10}}, true)
		if got := len(found) == 1 && found[0].Check == "errors"; got != want || len(found) > 1 {
			t.Errorf("%s: found %v", what, found)
		}
	}
	find("failures before the first measurement", false)
	server.load.FailedConnections += 1e6
	find("a million more", true)
	find("no new failures", false)
	server.load.FailedConnections = 3
	find("the server's counter was reset", false)
}

// A breach appears in the fact and as a condition until it ends.
func TestHealthCheck_BreachSetsDegradedCondition(t *testing.T) {
	l := newPrimaryLoop()
	l.CheckBreaches = []cluster.CheckBreach{{Check: "cpu", Detail: "cpu: 99 %"}, {Check: "disk", Detail: "disk: 95 %"}}
	f := l.OwnFact()
	if f.BreachOf("cpu") == nil || f.BreachOf("disk") == nil || f.BreachOf("locks") != nil {
		t.Errorf("the fact has %v", f.CheckBreaches)
	}
	l.UpdateConditions(f)
	if got := l.Conditions[cluster.Degraded].Detail; got != "cpu: 99 %; disk: 95 %" {
		t.Errorf("the condition is %q", got)
	}
	l.CheckBreaches = nil
	if l.UpdateConditions(l.OwnFact()); l.Conditions[cluster.Degraded].Detail != "" {
		t.Error("the condition remains after the breach ended")
	}
}
