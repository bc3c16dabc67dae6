package cloud_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

const (
	testName  = "db." + zoneName
	epochName = "_baton." + testName
)

var nodeByAddress = map[netip.Addr]cluster.NodeName{
	netip.MustParseAddr("10.77.0.11"): "db1", netip.MustParseAddr("10.77.0.12"): "db2",
	netip.MustParseAddr("fd00::12"): "db2",
}

func targetAt(node string, epoch cluster.Epoch, address string) endpoint.Target {
	return endpoint.Target{Epoch: epoch, Node: cluster.NodeName(node),
		Addresses: []netip.Addr{netip.MustParseAddr(address)}, Port: 3306}
}

func db1Target() endpoint.Target { return targetAt("db1", 7, "10.77.0.11") }
func db2Target() endpoint.Target { return targetAt("db2", 8, "10.77.0.12") }

// zoneFixture is a fake DNS vendor with one zone, which contains the name under test.
type zoneFixture struct {
	dnsVendor
	*cloudtest.Server
	zone *fakeZone
	now  cluster.Instant

	resolvers []netip.AddrPort
}

func newZoneFixture(t *testing.T, v dnsVendor) *zoneFixture {
	s := &zoneFixture{dnsVendor: v, zone: &fakeZone{}, now: cluster.Instant(time.Hour)}
	s.Server = v.start(t, s.zone)
	// These unrelated records must stay unchanged.
	s.zone.entries = []zoneEntry{{id: "1", name: "www." + zoneName, kind: "A", value: "192.0.2.80", ttl: 300},
		{id: "2", name: testName, kind: "TXT", value: "v=spf1 -all", ttl: 300}}
	return s
}

const unrelatedRecords = testName + " 300 TXT v=spf1 -all\nwww." + zoneName + " 300 A 192.0.2.80"

func (s *zoneFixture) open() *cloud.DNSEndpoint {
	return s.openWithKeys(cloudtest.ID, cloudtest.Secret)
}

func (s *zoneFixture) openWithKeys(id, secret string) *cloud.DNSEndpoint {
	return cloud.OpenDNSEndpoint("name", cloud.DNSOptions{Name: testName, Zone: s.dnsVendor.open(s.URL, id, secret),
		TTL: 60 * time.Second, SwitchTTL: 30 * time.Second, SwitchFor: 10 * time.Minute, Resolvers: s.resolvers,
		Cluster: "shop", Now: func() cluster.Instant { return s.now },
		NodeOf: func(a netip.Addr) (cluster.NodeName, bool) { n, ok := nodeByAddress[a]; return n, ok }})
}

// assertRecords checks that the zone contains exactly the wanted records and unrelatedRecords.
func (s *zoneFixture) assertRecords(t *testing.T, want ...string) {
	t.Helper()
	var got string
	s.WithLock(func() { got = s.zone.String() })
	all := strings.Join(append(want, unrelatedRecords), "\n")
	if got != all {
		t.Errorf("the zone contains\n%s\nwant\n%s", got, all)
	}
}

// mustSetAndMaintain sets the name and then updates its TTL, as the reconciler does.
func mustSetAndMaintain(t *testing.T, e *cloud.DNSEndpoint, to endpoint.Target) {
	t.Helper()
	if err := errors.Join(e.Set(t.Context(), to), e.DoPeriodicWork(t.Context(), to)); err != nil {
		t.Fatal(err)
	}
}

func forEachDNSVendor(t *testing.T, do func(t *testing.T, s *zoneFixture)) {
	for name, v := range dnsVendors() {
		t.Run(name, func(t *testing.T) { do(t, newZoneFixture(t, v)) })
	}
}

func TestDNSName_PassesEndpointConformanceSuite(t *testing.T) {
	for name, v := range dnsVendors() {
		t.Run(name, func(t *testing.T) {
			endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
				s := newZoneFixture(t, v)
				return endpointtest.Subject{
					Endpoint: s.open(), NewInstance: func() endpoint.Endpoint { return s.open() },
					FirstTarget: db1Target(), SecondTarget: db2Target(),
					ChangeExternally: func(context.Context) error {
						s.WithLock(func() {
							for i, e := range s.zone.entries {
								if e.kind == "A" && e.name == testName {
									s.zone.entries[i].value = "10.77.0.12"
								}
							}
						})
						return nil
					},
					StopResponding: s.StopResponding,
				}
			})
		})
	}
}

func TestDNSName_WritesAddressAndEpochOnce(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		e := s.open()
		for range 2 {
			if err := e.Set(t.Context(), db1Target()); err != nil {
				t.Fatal(err)
			}
		}

		s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=7 node=db1", testName+" 30 A 10.77.0.11")
		once := 2
		if s.hasAtomicUpdate {
			once = 1
		}
		if s.zone.writes != once {
			t.Errorf("%d writes", s.zone.writes)
		}
		s.now = s.now.Add(10 * time.Minute)
		if err := e.DoPeriodicWork(t.Context(), db1Target()); err != nil {
			t.Fatal(err)
		}
		if got, err := e.Observe(t.Context()); err != nil || got.Node != "db1" || got.Epoch != 7 {
			t.Errorf("Observe() = %s with epoch %d, %v", got, got.Epoch, err)
		}
		s.WithLock(func() {
			if !strings.Contains(s.zone.String(), testName+" 60 A 10.77.0.11") {
				t.Errorf("after ten minutes the zone contains\n%s", s.zone)
			}
		})

		writes := s.zone.writes
		if err := e.DoPeriodicWork(t.Context(), db1Target()); err != nil || s.zone.writes != writes {
			t.Errorf("repeated maintenance wrote to the zone again: %v", err)
		}
	})
}

// DNSPod lists a new record only after half a minute. The endpoint must not wait for that.
func TestDNSPod_DoesNotWaitUntilNewRecordIsListed(t *testing.T) {
	for keys, denied := range map[string]bool{"credentials that allow DescribeRecord": false, "list-only credentials": true} {
		t.Run(keys, func(t *testing.T) {
			s := newZoneFixture(t, fakeDNSPod())
			s.WithLock(func() { s.zone.delayListing, s.zone.unlisted = true, map[string]bool{} })
			s.Override(func(action string) *cloudtest.Response {
				if denied && action == "DescribeRecord" {
					return &s.denied
				}
				return nil
			})
			first, second := s.open(), s.open()
			for name, e := range map[string]*cloud.DNSEndpoint{"one agent": first, "another": second} {
				mustSetAndMaintain(t, e, db1Target())
				if got, err := e.Observe(t.Context()); err != nil || got.Node != "db1" || got.Epoch != 7 {
					t.Errorf("%s: Observe() = %s with epoch %d, %v", name, got, got.Epoch, err)
				}
			}
			s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=7 node=db1", testName+" 30 A 10.77.0.11")

			s.WithLock(func() { clear(s.zone.unlisted) })
			mustSetAndMaintain(t, second, db2Target())
			s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=8 node=db2", testName+" 30 A 10.77.0.12")
			if got, err := first.Observe(t.Context()); err != nil || got.Node != "db2" || got.Epoch != 8 {
				t.Errorf("Observe() = %s with epoch %d, %v", got, got.Epoch, err)
			}
		})
	}
}

// The endpoint must query the API, and not assume that a record it has added still exists.
func TestDNSPod_RecreatesRecordDeletedBeforeAPIListedIt(t *testing.T) {
	s := newZoneFixture(t, fakeDNSPod())
	s.WithLock(func() { s.zone.delayListing, s.zone.unlisted = true, map[string]bool{} })
	e := s.open()
	mustSetAndMaintain(t, e, db1Target())
	s.WithLock(func() { s.zone.entries = s.zone.entries[:2] })
	if got, err := e.Observe(t.Context()); err != nil || got.Node != "" {
		t.Errorf("Observe() = %s, %v", got, err)
	}
	mustSetAndMaintain(t, e, db1Target())
	s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=7 node=db1", testName+" 30 A 10.77.0.11")
}

func TestDNSName_RemovesConflictingRecords(t *testing.T) {
	for reason, entries := range map[string][]zoneEntry{
		"an alias": {{id: "9", name: testName, kind: "CNAME", value: "old.example.org", ttl: 60}},
		"several addresses": {{id: "7", name: testName, kind: "A", value: "192.0.2.1", ttl: 60},
			{id: "8", name: testName, kind: "A", value: "10.77.0.12", ttl: 60},
			{id: "9", name: testName, kind: "AAAA", value: "fd00::1", ttl: 60}},
		"records of another cluster": {{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 60},
			{id: "8", name: epochName, kind: "TXT", value: "cluster=crm epoch=30 node=db7", ttl: 60}},
		"two epoch records": {{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 60},
			{id: "8", name: epochName, kind: "TXT", value: "cluster=shop epoch=8 node=db2", ttl: 30},
			{id: "9", name: epochName, kind: "TXT", value: "cluster=shop epoch=7 node=db1", ttl: 60}},
		"record for some clients only": {{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 60, line: "telecom"}},
	} {
		t.Run(reason, func(t *testing.T) {
			forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
				if _, isCloudflare := s.dnsVendor.open("", "", "").(*cloud.CloudflareZone); isCloudflare &&
					reason == "record for some clients only" {
					t.Skip("Cloudflare serves the same records to all clients")
				}
				if reason == "an alias" {
					s.zone.entries = s.zone.entries[:1] // a CNAME cannot coexist with other records
				}
				s.zone.entries = append(s.zone.entries, entries...)
				e := s.open()
				if got, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) {
					t.Errorf("Observe() = %s, %v, want ErrForeign", got, err)
				}
				mustSetAndMaintain(t, e, db2Target())
				got, err := e.Observe(t.Context())
				if err != nil || got.Node != "db2" || got.Epoch != 8 {
					t.Errorf("Observe() = %s with epoch %d, %v", got, got.Epoch, err)
				}
				want := []string{epochName + " 30 TXT cluster=shop epoch=8 node=db2", testName + " 30 A 10.77.0.12"}
				if reason == "an alias" {
					want[1] += "\n" + strings.TrimPrefix(unrelatedRecords, testName+" 300 TXT v=spf1 -all\n")
					if got := s.zone.String(); got != strings.Join(want, "\n") {
						t.Errorf("the zone contains\n%s", got)
					}
					return
				}

				s.assertRecords(t, want...)
			})
		})
	}
}

func TestDNSName_IPv6RecordReplacesIPv4Record(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		e := s.open()
		for _, to := range []endpoint.Target{db1Target(), targetAt("db2", 8, "fd00::12")} {
			if err := e.Set(t.Context(), to); err != nil {
				t.Fatal(err)
			}
		}
		s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=8 node=db2", testName+" 30 AAAA fd00::12")
	})
}

// A newer epoch writes the records between the read and the write of an older epoch.
func TestDNSName_OldEpochLosesRaceWithNewEpoch(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		e := s.open()
		if err := e.Set(t.Context(), targetAt("db2", 6, "10.77.0.12")); err != nil {
			t.Fatal(err)
		}
		newer := func() {
			s.zone.entries = append(s.zone.entries[:2], zoneEntry{id: "77", name: testName, kind: "A", value: "10.77.0.12", ttl: 30},
				zoneEntry{id: "78", name: epochName, kind: "TXT", value: "cluster=shop epoch=8 node=db2", ttl: 30})
		}
		s.WithLock(func() { s.zone.beforeWrite = newer })
		err := e.Set(t.Context(), db1Target())
		var old *endpoint.StaleEpochError
		if s.hasAtomicUpdate {
			if !errors.As(err, &old) || old.Known != 8 {
				t.Errorf("Set with epoch 7 during a write of epoch 8: %v", err)
			}
			s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=8 node=db2", testName+" 30 A 10.77.0.12")
			return
		}
		// The record to update no longer exists, so the update fails. The next read finds the newer
		// epoch.
		if err == nil {
			t.Error("the update of a deleted record succeeded")
		}
		if err := e.Set(t.Context(), db1Target()); !errors.As(err, &old) || old.Known != 8 {
			t.Errorf("Set with epoch 7 after a write of epoch 8: %v", err)
		}
	})
}

func TestDNSName_ReportsAndFixesVendorSpecificRecords(t *testing.T) {
	epochRecord := zoneEntry{id: "8", name: epochName, kind: "TXT", value: "cluster=shop epoch=8 node=db2", ttl: 30}
	for name, tt := range map[string]struct {
		vendor   dnsVendor
		entries  []zoneEntry
		wantText string
	}{
		"a proxied record": {fakeCloudflare(), []zoneEntry{
			{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 30, proxied: true}, epochRecord}, "is proxied by Cloudflare"},
		"a Route 53 alias": {fakeRoute53(), []zoneEntry{{id: "7", name: testName, kind: "A"},
			{id: "9", name: testName, kind: "AAAA"}, epochRecord}, "is a Route 53 alias for lb.example.com"},
		"a routing policy": {fakeRoute53(), []zoneEntry{
			{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 30, line: "blue"},
			{id: "9", name: testName, kind: "A", value: "10.77.0.12", ttl: 30, line: "green"}, epochRecord},
			"has a Route 53 routing policy (green)"},
		"a disabled AliDNS record": {fakeAliDNS(), []zoneEntry{
			{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 30, disabled: true}, epochRecord},
			"has no address, although " + epochName},
		"a disabled DNSPod record": {fakeDNSPod(), []zoneEntry{
			{id: "7", name: testName, kind: "A", value: "10.77.0.12", ttl: 30, disabled: true}, epochRecord},
			"has no address, although " + epochName},
	} {
		t.Run(name, func(t *testing.T) {
			s := newZoneFixture(t, tt.vendor)
			s.zone.entries = append(s.zone.entries, tt.entries...)
			e := s.open()
			if _, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) ||
				!strings.Contains(err.Error(), tt.wantText) {
				t.Errorf("got %v, want an error containing %q", err, tt.wantText)
			}
			mustSetAndMaintain(t, e, db2Target())
			s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=8 node=db2", testName+" 30 A 10.77.0.12")
		})
	}
}

func TestDNSName_ExplainsAPIErrors(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		if err := s.open().Set(t.Context(), targetAt("db2", 6, "10.77.0.12")); err != nil {
			t.Fatal(err)
		}
		always := func(a cloudtest.Response) func(string) *cloudtest.Response {
			return func(string) *cloudtest.Response { return &a }
		}
		for failure, tt := range map[string]struct {
			answer   func(action string) *cloudtest.Response
			secret   string
			wantText string
			after    bool
		}{
			"throttled": {always(s.throttled), cloudtest.Secret, "is throttling requests", true},
			"denied": {always(s.denied), cloudtest.Secret,
				map[bool]string{true: "is unknown or lacks the permission DNS:", false: "lack the permission"}[s.writeAction == "POST"], false},
			"broken":         {always(s.serverError), cloudtest.Secret, "had an internal error", false},
			"a wrong secret": {nil, "wr0ng/secret", "rejected the credentials: unknown key ID or wrong secret", false},
		} {
			s.Override(tt.answer)
			e := s.openWithKeys(cloudtest.ID, tt.secret)
			_, observeErr := e.Observe(t.Context())
			for what, err := range map[string]error{"observe": observeErr, "set": e.Set(t.Context(), db1Target())} {
				var fault interface{ RetryAfter() time.Duration }
				if !errors.As(err, &fault) || errors.Is(err, endpoint.ErrUnmanagedTarget) || !strings.Contains(err.Error(), tt.wantText) ||
					strings.Contains(err.Error(), tt.secret) {
					t.Errorf("%s, %s: %v, want an error containing %q", failure, what, err, tt.wantText)
				} else if (fault.RetryAfter() > 0) != tt.after {
					t.Errorf("%s, %s: unexpected retry delay %s", failure, what, fault.RetryAfter())
				}
			}
		}
	})
}

// startStaleResolver starts a resolver that always responds with the same address.
func startStaleResolver(t *testing.T, address string) netip.AddrPort {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET,
			Ttl: 3600}, A: net.ParseIP(address)}}
		_ = w.WriteMsg(m)
	})}

	ready, done := make(chan struct{}), make(chan error, 1)
	s.NotifyStartedFunc = func() { close(ready) }
	go func() { done <- s.ActivateAndServe() }()
	<-ready
	t.Cleanup(func() {
		if err := errors.Join(s.Shutdown(), <-done); err != nil {
			t.Error(err)
		}
	})
	return netip.MustParseAddrPort(conn.LocalAddr().String())
}

func TestDNSName_ReportsStaleResolver(t *testing.T) {
	s := newZoneFixture(t, fakeRoute53())
	at := startStaleResolver(t, "10.77.0.11")
	s.resolvers = []netip.AddrPort{at}
	e := s.open()
	mustSetAndMaintain(t, e, db2Target()) // the resolver may still cache the old address
	s.now = s.now.Add(3 * time.Minute)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // without a deadline, the DNS library uses its own timeout
	defer cancel()
	if err := e.DoPeriodicWork(ctx, db2Target()); err == nil ||
		!strings.Contains(err.Error(), at.String()+" still returns 10.77.0.11 (db1)") {
		t.Errorf("got %v", err)
	}
}

// The credentials allow reading the records, but not changing them.
func TestDNSName_ErrorNamesMissingPermission(t *testing.T) {
	for name, permission := range map[string]string{"route53": "route53:ChangeResourceRecordSets",
		"alidns": "alidns:UpdateDomainRecord", "dnspod": "dnspod:ModifyRecord"} {
		s := newZoneFixture(t, dnsVendors()[name])
		if err := s.open().Set(t.Context(), targetAt("db2", 6, "10.77.0.12")); err != nil {
			t.Fatal(err)
		}
		s.Override(func(action string) *cloudtest.Response {
			if action == s.readAction {
				return nil
			}
			return &s.denied
		})
		if err := s.open().Set(t.Context(), db1Target()); err == nil ||
			!strings.Contains(err.Error(), "lack the permission "+permission) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
