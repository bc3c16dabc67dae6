package cloud_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// The tests in this file run the real reconcilers and API clients of many clusters in virtual time.
// With -v they print the figures of docs/reference/endpoints.md.

// A quota decides whether a vendor accepts a request now. retryAfter is the value of the header
// Retry-After, or 0 if the vendor sends none.
type quota func() (isAccepted bool, retryAfter time.Duration)

func unlimitedQuota() quota { return func() (bool, time.Duration) { return true, 0 } }

// cloudflareQuota accepts 1,200 requests in five minutes. One more blocks all requests for five
// minutes. See https://developers.cloudflare.com/fundamentals/api/reference/limits.
func cloudflareQuota() quota {
	const limit, window = 1200, 5 * time.Minute
	var accepted []time.Time
	var blockedUntil time.Time
	return func() (bool, time.Duration) {
		for len(accepted) > 0 && time.Since(accepted[0]) >= window {
			accepted = accepted[1:]
		}
		if time.Until(blockedUntil) <= 0 && len(accepted) == limit {
			blockedUntil = time.Now().Add(window)
		}
		if left := time.Until(blockedUntil); left > 0 {
			return false, left
		}
		accepted = append(accepted, time.Now())
		return true, 0
	}
}

// route53Quota is a bucket of 50 requests that refills at 10 per second. See
// https://docs.aws.amazon.com/Route53/latest/DeveloperGuide/throttling-api-requests.html.
func route53Quota() quota {
	const capacity, perSecond = 50, 10
	tokens, last := float64(capacity), time.Now()
	return func() (bool, time.Duration) {
		tokens, last = min(capacity, tokens+perSecond*time.Since(last).Seconds()), time.Now()
		if tokens < 1 {
			return false, 0
		}
		tokens--
		return true, 0
	}
}

// vendorAccount is one account at a DNS vendor, whose quota all clusters share.
type vendorAccount struct {
	vendor   dnsVendor
	timing   endpoint.Timing
	clusters []*accountCluster

	mu                  sync.Mutex
	quota               quota
	requests, throttled int
}

// accountCluster is one cluster of a vendorAccount. It implements http.RoundTripper.
type accountCluster struct {
	account *vendorAccount
	zone    *fakeZone
	server  *cloudtest.Server
	latency time.Duration
	random  *rand.Rand
}

// newVendorAccount must be called outside the virtual time, because the fakes open sockets.
func newVendorAccount(t *testing.T, kind string, clusters int) *vendorAccount {
	a := &vendorAccount{vendor: dnsVendors()[kind], timing: defaultTiming(t, kind)}
	for i := range clusters {
		c := &accountCluster{account: a, zone: &fakeZone{}, random: rand.New(rand.NewPCG(1, uint64(i)))}
		c.server, c.latency = a.vendor.start(t, c.zone), 100*time.Millisecond+time.Duration(c.random.Int64N(int64(100*time.Millisecond)))
		a.clusters = append(a.clusters, c)
	}
	return a
}

// defaultTiming returns the timing of an endpoint whose configuration sets none.
func defaultTiming(t *testing.T, kind string) endpoint.Timing {
	zone := map[string]string{"route53": zoneID, "cloudflare": strings.Repeat("a", 32), "alidns": zoneName, "dnspod": zoneName}[kind]
	c, found := config.Parse("/etc/baton/baton.yaml", fmt.Appendf(nil, `node: db1
cluster: shop
nodes: [{name: db1, address: 10.77.0.11}, {name: db2, address: 10.77.0.12}, {name: db3, address: 10.77.0.13}]
server: {replication: {password_file: password}, probe: {password_file: password}}
endpoints: [{name: name, %s: {name: %s, zone: %s, keys_file: keys}}]`, kind, testName, zone))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	return endpoint.Timing{CallTimeout: c.Endpoints[0].Timeout, PollInterval: c.Endpoints[0].Check, RetryDelay: 100 * time.Millisecond}
}

// admit counts a request and applies the quota to it.
func (a *vendorAccount) admit() (isAccepted bool, retryAfter time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests++
	if isAccepted, retryAfter = a.quota(); !isAccepted {
		a.throttled++
	}
	return isAccepted, retryAfter
}

// takeCounts returns the number of all requests and of the throttled ones since the previous call.
func (a *vendorAccount) takeCounts() (requests, throttled int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	requests, throttled, a.requests, a.throttled = a.requests, a.throttled, 0, 0
	return requests, throttled
}

func (c *accountCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if !clock.Sleep(r.Context(), c.latency) {
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	if isAccepted, retryAfter := c.account.admit(); isAccepted {
		c.server.Config.Handler.ServeHTTP(w, r)
	} else {
		if retryAfter > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int((retryAfter+time.Second-1)/time.Second)))
		}
		w.WriteHeader(c.account.vendor.throttled.Status)
		io.WriteString(w, c.account.vendor.throttled.Body)
	}
	return w.Result(), nil
}

// startPrimary runs the reconciler of a primary's agent until stop is called.
func (c *accountCluster) startPrimary(t *testing.T, target endpoint.Target) (stop func()) {
	zone := c.account.vendor.open(c.server.URL, cloudtest.ID, cloudtest.Secret)
	switch z := zone.(type) {
	case *cloud.Route53:
		z.Client.Transport = c
	case *cloud.CloudflareZone:
		z.Client.Transport = c
	case *cloud.AliDNS:
		z.Client.Transport = c
	case *cloud.DNSPod:
		z.Client.Transport = c
	}
	r := &endpoint.Reconciler{Name: "name", Timing: c.account.timing, Log: slog.New(slog.DiscardHandler), Report: func(endpoint.State) {},
		Endpoint: cloud.OpenDNSEndpoint("name", cloud.DNSOptions{Name: testName, Zone: zone, Cluster: "shop",
			TTL: time.Minute, SwitchTTL: 30 * time.Second, SwitchFor: 10 * time.Minute,
			Now:    func() cluster.Instant { return cluster.Instant(time.Now().UnixNano()) },
			NodeOf: func(a netip.Addr) (cluster.NodeName, bool) { n, ok := nodeByAddress[a]; return n, ok }})}
	r.Timing.Jitter = c.random.Float64
	r.SetTarget(target)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// pointsTo reports whether the zone has exactly the records of the target.
func (c *accountCluster) pointsTo(target endpoint.Target) (ok bool) {
	c.server.WithLock(func() {
		name, epoch := c.zone.entriesNamed(testName), c.zone.entriesNamed(epochName)
		ok = len(name) == 1 && name[0].value == target.Addresses[0].String() &&
			len(epoch) == 1 && epoch[0].value == fmt.Sprintf("cluster=shop epoch=%d node=%s", target.Epoch, target.Node)
	})
	return ok
}

func TestQuota_IdleClusterSendsUnderOneRequestPer100Seconds(t *testing.T) {
	for kind := range dnsVendors() {
		t.Run(kind, func(t *testing.T) {
			a := newVendorAccount(t, kind, 1)
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				a.quota = unlimitedQuota()
				a.clusters[0].startPrimary(t, db1Target())
				time.Sleep(20 * time.Minute) // until the normal TTL is restored
				a.takeCounts()
				const period = 6 * time.Hour
				time.Sleep(period)
				requests, _ := a.takeCounts()
				rate := float64(requests) / period.Seconds()
				t.Logf("%s: %.4f requests per second", kind, rate)
				if rate > 0.01 || requests < int(period/a.timing.PollInterval) || !a.clusters[0].pointsTo(db1Target()) {
					t.Errorf("%d requests in %s; the zone contains\n%s", requests, period, a.clusters[0].zone)
				}
			})
		})
	}
}

func TestQuota_SimultaneousFailoversAllComplete(t *testing.T) {
	const clusters = 200
	for name, tt := range map[string]struct {
		kind  string
		quota func() quota
		// otherRequests is what another program sends just before the failovers.
		otherRequests int
		// The limits are in virtual time, and per cluster.
		within       time.Duration
		maxThrottled int
	}{
		"cloudflare":                  {kind: "cloudflare", quota: cloudflareQuota, within: 5 * time.Second},
		"cloudflare with little left": {kind: "cloudflare", quota: cloudflareQuota, otherRequests: 700, within: 6 * time.Minute, maxThrottled: 1},
		"route53":                     {kind: "route53", quota: route53Quota, within: 4 * time.Minute, maxThrottled: 8},
	} {
		t.Run(name, func(t *testing.T) {
			a := newVendorAccount(t, tt.kind, clusters)
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				a.quota = tt.quota()
				var oldPrimaries []func()
				for _, c := range a.clusters {
					oldPrimaries = append(oldPrimaries, c.startPrimary(t, db1Target()))
					time.Sleep(2 * time.Second)
				}
				time.Sleep(20 * time.Minute) // the idle checks use their share of the quota
				for range tt.otherRequests {
					a.admit()
				}
				if _, throttled := a.takeCounts(); throttled > 0 {
					t.Fatalf("%d requests were throttled before the failovers", throttled)
				}

				began := time.Now()
				for i, c := range a.clusters {
					oldPrimaries[i]()
					c.startPrimary(t, db2Target())
				}
				var halfDoneAfter time.Duration
				for left := slices.Clone(a.clusters); len(left) > 0; {
					if time.Since(began) > tt.within {
						t.Fatalf("%d names are still wrong after %s", len(left), tt.within)
					}
					time.Sleep(500 * time.Millisecond)
					left = slices.DeleteFunc(left, func(c *accountCluster) bool { return c.pointsTo(db2Target()) })
					if halfDoneAfter == 0 && len(left) <= clusters/2 {
						halfDoneAfter = time.Since(began)
					}
				}
				took := time.Since(began)
				time.Sleep(2 * time.Minute) // include the verification and the early checks
				requests, throttled := a.takeCounts()
				t.Logf("%s: %d failovers, half of the names right after %s, all after %s; %.1f requests per cluster, %.1f of them throttled",
					name, clusters, halfDoneAfter, took, float64(requests)/clusters, float64(throttled)/clusters)
				if throttled > tt.maxThrottled*clusters || requests-throttled > 6*clusters {
					t.Errorf("%d requests, %d of them throttled", requests, throttled)
				}
			})
		})
	}
}

// Other names can fill the response to the combined read of the name and its epoch record.
func TestDNSName_FindsEpochRecordListedAfterOtherRecords(t *testing.T) {
	for _, kind := range []string{"cloudflare", "route53"} {
		t.Run(kind, func(t *testing.T) {
			s := newZoneFixture(t, dnsVendors()[kind])
			for i := range 120 {
				s.zone.entries = append(s.zone.entries, zoneEntry{id: fmt.Sprint("x", i), name: fmt.Sprintf("%d.%s", i, testName), kind: "A", value: "192.0.2.1", ttl: 60})
			}
			mustSetAndMaintain(t, s.open(), db2Target())
			if got, err := s.open().Observe(t.Context()); err != nil || got.Epoch != db2Target().Epoch {
				t.Errorf("Observe() = %s with epoch %d, %v", got, got.Epoch, err)
			}
		})
	}
}
