package peer_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestCallCertRenewal_AcceptsExpiredCertificatesOnlyForRenewal(t *testing.T) {
	ca := newAuthorityAt(t, time.Now().Add(-pki.CertLifetime-time.Hour))
	server := listen(t, ca.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": netip.AddrPortFrom(loopback, 0)}, 0)
	echoCaller := func(_ context.Context, from cluster.NodeName, _ []byte) (any, error) { return from, nil }
	server.HandleCertRenewal("renew", echoCaller)
	server.Handle("data", echoCaller)
	at := serve(t, server)
	client := func(id *pki.Identity, name cluster.NodeName) *peer.Link {
		l := listen(t, id, name, map[cluster.NodeName]netip.AddrPort{"db1": at, "db3": at}, 0)
		t.Cleanup(func() { l.Close() })
		return l
	}

	var caller string
	db2 := client(ca.identity(t, "db2"), "db2")
	if err := db2.CallCertRenewal(t.Context(), "db1", "renew", nil, &caller); err != nil || caller != "db2" {
		t.Errorf("the renewal request returned %q, %v", caller, err)
	}
	if err := db2.Call(t.Context(), "db1", "data", nil, &caller); err == nil {
		t.Error("an ordinary request succeeded with expired certificates")
	}
	if err := db2.CallCertRenewal(t.Context(), "db1", "data", nil, &caller); !errors.Is(err, peer.ErrNotMember) {
		t.Errorf("an ordinary request on a renewal connection returned %v", err)
	}
	if err := db2.CallCertRenewal(t.Context(), "db1", "newer", nil, &caller); !errors.Is(err, peer.ErrUnknownRequest) {
		t.Errorf("an unknown request returned %v", err)
	}
	if err := db2.CallCertRenewal(t.Context(), "db3", "renew", nil, &caller); err == nil {
		t.Error("db1 was accepted as db3")
	}
	if err := client(ca.identity(t, "db9"), "db9").CallCertRenewal(t.Context(), "db1", "renew", nil, &caller); !errors.Is(err, peer.ErrNotMember) {
		t.Errorf("the request of a removed node returned %v", err)
	}
}
