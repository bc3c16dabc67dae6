//go:build lab

package e2e_test

import (
	"net/netip"
	"testing"

	"github.com/baton-db/baton/test/lab"
)

// TestVirtualMAC_NeedsNoNeighbourCacheUpdate gives each VIP a MAC address that moves with it. One
// client host has static neighbour entries. Its clients must write again after every failover or
// switchover, like the other clients.
func TestVirtualMAC_NeedsNoNeighbourCacheUpdate(t *testing.T) {
	l := startLab(t, lab.Options{VirtualMAC: true})
	for _, a := range l.WriterVIPs() {
		assertAddressAcceptsWrites(t, l, netip.AddrPortFrom(a, lab.Port).String())
	}
	known := map[netip.Addr]string{}
	for _, a := range l.WriterVIPs() {
		mac, err := l.Network.NeighborMAC(testContext(t), "cl", a)
		if err != nil {
			t.Fatal(err)
		}
		known[a] = mac
		if err := l.Network.PinNeighbor(testContext(t), "cl2", a); err != nil {
			t.Fatal(err)
		}
	}

	for range runsPerFault(t) {
		for _, fault := range []string{"crash", "switchover", "power"} {
			t.Run(fault, func(t *testing.T) {
				old := currentPrimary(t, l)
				assertPrimaryChanged(t, runFaultUnderLoad(t, l, fault, ""))
				if now := currentPrimary(t, l); now == old {
					t.Errorf("%s is still the primary", old)
				}
				for a, mac := range known {
					if now, err := l.Network.NeighborMAC(testContext(t), "cl", a); err != nil || now != mac {
						t.Errorf("the neighbour entry of %s changed from %s to %s (error: %v)", a, mac, now, err)
					}
				}
			})
		}
	}
}
