package cloud_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/dns/record"
)

// openOnNode returns the endpoint of a node. a1 and a2 share a site VIP, b1 has another, and the
// site of db1 has none.
func (s *zoneFixture) openOnNode(self cluster.NodeName) *cloud.DNSEndpoint {
	a, b := netip.MustParseAddr("10.1.0.50"), netip.MustParseAddr("10.2.0.50")
	e := s.open()
	e.SiteVIPs = record.SiteVIPs{Self: self, ByNode: map[cluster.NodeName]netip.Addr{"a1": a, "a2": a, "b1": b}}
	return e
}

func takeoverBy(node string, epoch cluster.Epoch, previous cluster.NodeName) endpoint.Target {
	target := targetAt(node, epoch, "10.77.0.11")
	target.Previous = previous
	return target
}

// takeOver points the name to a new primary, checks that it observes itself, and returns its endpoint.
func (s *zoneFixture) takeOver(t *testing.T, target endpoint.Target) *cloud.DNSEndpoint {
	t.Helper()
	e := s.openOnNode(target.Node)
	mustSetAndMaintain(t, e, target)
	if got, err := e.Observe(t.Context()); err != nil || got.Node != target.Node {
		t.Errorf("%s observes %s, %v", target.Node, got, err)
	}
	return e
}

func (s *zoneFixture) assertRejectsOldEpoch(t *testing.T, old endpoint.Target, known cluster.Epoch) {
	t.Helper()
	e := s.openOnNode(old.Node)
	for _, err := range []error{e.Set(t.Context(), old), e.DoPeriodicWork(t.Context(), old)} {
		if stale, ok := errors.AsType[*endpoint.StaleEpochError](err); !ok || stale.Known != known {
			t.Errorf("a write of %s in epoch %d returned %v, want a rejection by epoch %d", old.Node, old.Epoch, err, known)
		}
	}
}

func TestDNSName_ChangesOnlyWhenPrimaryChangesSite(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		first := s.takeOver(t, takeoverBy("a1", 2, "b1"))
		s.now = s.now.Add(time.Hour) // the normal TTL applies again
		mustSetAndMaintain(t, first, takeoverBy("a1", 2, "b1"))
		writes := s.zone.writes
		if zone := s.zone.String(); !strings.Contains(zone, testName+" 60 A 10.1.0.50") {
			t.Errorf("the zone contains\n%s", zone)
		}

		s.takeOver(t, takeoverBy("a2", 3, "a1"))
		if s.zone.writes != writes {
			t.Errorf("a failover within the site caused %d writes", s.zone.writes-writes)
		}
		s.assertRejectsOldEpoch(t, takeoverBy("b1", 1, ""), 2)
		if got, err := s.openOnNode("b1").Observe(t.Context()); err != nil || got.Node != "a1" {
			t.Errorf("the other site observes %s, %v; want the node that wrote the name", got, err)
		}

		s.takeOver(t, takeoverBy("b1", 4, "a2"))
		s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=4 node=b1", testName+" 30 A 10.2.0.50")
		s.assertRejectsOldEpoch(t, takeoverBy("a2", 3, "a1"), 4)
		s.takeOver(t, takeoverBy("db1", 5, "b1"))
		s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=5 node=db1", testName+" 30 A 10.77.0.11")
	})
}

// The address stays the same in these cases, but an earlier primary must still find a newer epoch.
func TestDNSName_WritesEpochAlthoughSiteVIPIsUnchanged(t *testing.T) {
	nextGeneration := cluster.Generation(1).StartEpoch() + 1
	for name, tt := range map[string]struct{ next, old endpoint.Target }{
		"the previous primary was in another site": {takeoverBy("a2", 4, "b1"), takeoverBy("b1", 3, "a1")},
		"a new generation begins":                  {takeoverBy("a2", nextGeneration, "a1"), takeoverBy("b1", 9, "a1")},
	} {
		t.Run(name, func(t *testing.T) {
			forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
				s.takeOver(t, takeoverBy("a1", 2, ""))
				s.takeOver(t, tt.next)
				s.assertRejectsOldEpoch(t, tt.old, tt.next.Epoch)
			})
		})
	}
}

func TestDNSName_RepairsAddressAfterFailoverWithinSite(t *testing.T) {
	forEachDNSVendor(t, func(t *testing.T, s *zoneFixture) {
		s.takeOver(t, takeoverBy("a1", 2, ""))
		e := s.takeOver(t, takeoverBy("a2", 3, "a1"))
		s.WithLock(func() {
			for i, entry := range s.zone.entries {
				if entry.kind == "A" && entry.name == testName {
					s.zone.entries[i].value = "10.2.0.50" // an operator's change
				}
			}
		})
		if got, err := e.Observe(t.Context()); !errors.Is(err, endpoint.ErrUnmanagedTarget) {
			t.Errorf("Observe() = %s, %v; want a wrong target", got, err)
		}
		mustSetAndMaintain(t, e, takeoverBy("a2", 3, "a1"))
		s.assertRecords(t, epochName+" 30 TXT cluster=shop epoch=3 node=a2", testName+" 30 A 10.1.0.50")
	})
}
