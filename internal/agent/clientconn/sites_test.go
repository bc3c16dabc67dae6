package clientconn

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence/conntable"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestStaleConnResetter_SkipsConnectionsToVIPOfOtherSite(t *testing.T) {
	k := NewConnectionTracker(Options{Self: "db2", Services: []netip.AddrPort{netip.MustParseAddrPort("127.0.2.50:3306")}})
	k.openLister = func() (connLister, error) { return &fakeSockets{}, nil }
	other := conntable.Connection{Local: netip.MustParseAddrPort("127.0.1.50:3306"), Remote: netip.MustParseAddrPort("127.0.1.99:40000")}
	resetter := NewStaleConnResetter(k, func(cluster.Epoch) bool { return true }, nil, nil)
	summary, err := resetter.sendTickleACKs(t.Context(), connResetRequest{epoch: 6,
		Snapshot: Snapshot{SourceNode: "db1", TableSnapshot: conntable.TableSnapshot{Entries: []conntable.Entry{{Connection: other}}}}})
	if want := "0 notified, 1 cannot be reset from this site"; err != nil || summary != want {
		t.Errorf("%q and %v, want %q", summary, err, want)
	}
}

func TestConnectionTracker_DoesNotWaitForPrimaryWithoutVIPs(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newLedgerPair(t, 3)
		synctest.Wait()
		l.db2.HasNoVIPs = func(n cluster.NodeName) bool { return n == "db1" }
		l.db2.OnClusterRecord(cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1"})
		time.Sleep(2 * streamIdleTimeout) // in synctest's virtual time
		wantLedger(t, l.db2, ": the site of db1 has no VIP, so its connections are not tracked")
	})
}
