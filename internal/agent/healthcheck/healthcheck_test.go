package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
)

// fakeHost returns fixed measurements.
type fakeHost struct {
	disk          *detect.DiskState
	writeDuration time.Duration
	load          db.LoadCounters
	loadErr       error
	loadQueries   int
}

func (h *fakeHost) IsPrimary() bool                  { return true }
func (h *fakeHost) Disk() *detect.DiskState          { return h.disk }
func (h *fakeHost) LastWriteDuration() time.Duration { return h.writeDuration }

func (h *fakeHost) ServerLoad(context.Context) (db.LoadCounters, error) {
	h.loadQueries++
	return h.load, h.loadErr
}

// A check that is missing from the table could be configured but would never run.
func TestBuiltinChecks_MatchChecksDefinedInConfigPackage(t *testing.T) {
	var configured, measured []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[config.Health]()) {
		if field.Type == reflect.TypeFor[config.ResourceCheck]() {
			configured = append(configured, field.Tag.Get("key"))
		}
	}
	for _, check := range builtinChecks {
		measured = append(measured, check.name)
	}
	slices.Sort(configured)
	slices.Sort(measured)
	if !slices.Equal(measured, configured) {
		t.Errorf("the measured checks are %v, but the configured ones are %v", measured, configured)
	}
}

func TestHealthChecks_QueryOnlyPrimaryOncePerRound(t *testing.T) {
	for isPrimary, want := range map[bool]int{true: 1, false: 0} {
		host := &fakeHost{}
		newChecker("db1", host).runAllChecks(t.Context(), config.Health{}, isPrimary)
		if host.loadQueries != want {
			t.Errorf("primary %t: %d queries, want %d", isPrimary, host.loadQueries, want)
		}
	}
}

// Each check breaches its threshold and then recovers. No minimum duration is configured, so the
// first measurement counts.
func TestResourceChecks_RaiseAndClearThresholdBreaches(t *testing.T) {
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
	host := &fakeHost{load: db.LoadCounters{Connections: 196, MaxConnections: 200, LockWaiters: 60},
		disk: &detect.DiskState{Dir: "/d", Free: 5, Size: 100}, writeDuration: 3 * time.Second}
	s := newChecker("db1", host)
	s.readDiskStats = func(string) (hoststat.DiskStats, error) { return hoststat.DiskStats{}, nil }
	settings := config.Health{
		Connections: config.ResourceCheck{Above: 95}, Locks: config.ResourceCheck{Above: 50}, Latency: config.ResourceCheck{Above: 1000},
		Disk:       config.ResourceCheck{Above: 90},
		Prometheus: []config.PrometheusQuery{{Name: "load", URL: prometheus.URL, Query: `load{node="$node"}`, Above: "5"}},
	}

	expect := func(isPrimary bool, want ...string) {
		t.Helper()
		var got []string
		for _, f := range s.runAllChecks(t.Context(), settings, isPrimary) {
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

	expect(true, connections, disk, latency, load, locks)
	expect(false, disk, load) // primary-only checks do not apply to a replica
	if s.describeUnmeasuredChecks() != "" {
		t.Errorf("all checks ran, but some are reported as failed: %s", s.describeUnmeasuredChecks())
	}
	value = "" // Prometheus fails, so the check keeps its state
	expect(false, disk, load)
	if !strings.HasPrefix(s.describeUnmeasuredChecks(), "load: ") {
		t.Errorf("Prometheus failed, but the failed checks are %q", s.describeUnmeasuredChecks())
	}
	value = "2"
	expect(false, disk)
	host.load.Connections, host.load.LockWaiters = 5, 0
	host.writeDuration = time.Millisecond
	expect(true, disk)
	host.loadErr = errors.New("timeout")
	expect(true, disk)
}

// Disk latency is computed from the change of the kernel's counters since the previous measurement.
func TestResourceChecks_MeasureDiskLatency(t *testing.T) {
	var now hoststat.DiskStats
	var readErr error
	s := newChecker("db1", &fakeHost{disk: &detect.DiskState{Dir: "/d", Free: 50, Size: 100}})
	s.readDiskStats = func(string) (hoststat.DiskStats, error) { return now, readErr }
	settings := config.Health{DiskLatency: config.ResourceCheck{Above: 500}}
	expect := func(what, want, unknown string) {
		t.Helper()
		got := ""
		for _, f := range s.runAllChecks(t.Context(), settings, false) {
			got += f.Detail
		}
		if got != want || s.describeUnmeasuredChecks() != unknown {
			t.Errorf("%s: got breaches %q and failed checks %q; want %q and %q", what, got, s.describeUnmeasuredChecks(), want, unknown)
		}
	}

	const slow = "disk_latency: 600 ms per disk request, above 500 for 0s"
	expect("first measurement", "", "")
	now = hoststat.DiskStats{Requests: 10, TotalTime: 6 * time.Second}
	expect("ten requests took 600 ms each", slow, "")
	now.Requests, now.TotalTime = 20, 7*time.Second
	expect("ten more took 100 ms each", "", "")
	readErr = hoststat.ErrNoDisk
	expect("no disk statistics, default action", "", "")
	settings.DiskLatency.Action = config.ActionFailover
	expect("no disk statistics, failover action", "", "disk_latency: the directory is not on a local disk")
	readErr, now = nil, hoststat.DiskStats{Requests: 30, TotalTime: time.Hour}
	expect("earlier counters are discarded after an error", "", "")
}

// The error rate is computed from the increase of failed connections since the previous
// measurement.
func TestResourceChecks_MeasureConnectionErrorRate(t *testing.T) {
	host := &fakeHost{load: db.LoadCounters{FailedConnections: 1e6}}
	s := newChecker("db1", host)
	expect := func(what string, want bool) {
		t.Helper()
		found := s.runAllChecks(t.Context(), config.Health{Errors: config.ResourceCheck{Above: 10}}, true)
		if got := len(found) == 1 && found[0].Check == "errors"; got != want || len(found) > 1 {
			t.Errorf("%s: found %v", what, found)
		}
	}
	expect("failures before the first measurement", false)
	host.load.FailedConnections += 1e6
	expect("a million more", true)
	expect("no new failures", false)
	host.load.FailedConnections = 3
	expect("the server's counter was reset", false)
}
