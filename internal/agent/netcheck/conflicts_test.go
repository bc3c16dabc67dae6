package netcheck

import (
	"net"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

func TestOwnsVIPs_RequiresLeaseOfLatestEpoch(t *testing.T) {
	const now = cluster.Instant(1000)
	record := cluster.Record{Epoch: 7, Primary: "db1"}
	for name, tt := range map[string]struct {
		record cluster.Record
		held   lease.Lease
		want   bool
	}{
		"primary with a valid lease":    {record, lease.Lease{Epoch: 7, ExpiresAt: now + 1}, true},
		"primary with an expired lease": {record, lease.Lease{Epoch: 7, ExpiresAt: now}, false},
		"fenced primary": {record,
			lease.Lease{Epoch: 7, ExpiresAt: now + 1, RevokedEpoch: 7}, false},
		"primary with the previous epoch's lease": {record, lease.Lease{Epoch: 6, ExpiresAt: now + 1}, false},
		"old primary with a valid lease": {cluster.Record{Epoch: 8, Primary: "db2"},
			lease.Lease{Epoch: 7, ExpiresAt: now + 1}, false},
		"host that was never the primary": {cluster.Record{Epoch: 7, Primary: "db2"}, lease.Lease{}, false},
		"no owner during an election": {cluster.Record{Epoch: 8, Previous: "db1"},
			lease.Lease{Epoch: 7, ExpiresAt: now + 1}, false},
		"primary during a handoff": {
			cluster.Record{Epoch: 8, Phase: cluster.PhaseHandoff, Primary: "db1", Candidate: "db2"},
			lease.Lease{Epoch: 8, ExpiresAt: now + 1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if got := ownsVIPs("db1", tt.record, tt.held, now); got != tt.want {
				t.Errorf("ownsVIPs: %t, want %t", got, tt.want)
			}
		})
	}
}

func TestVIPConflictMessage_NamesNodeOrUnmanagedHost(t *testing.T) {
	peers := map[cluster.NodeName]cluster.Fact{"db2": {MACs: []string{"02:00:00:00:00:02"}},
		"db3": {MACs: []string{"02:00:00:00:00:03", "02:00:00:00:01:03"}}}
	for mac, want := range map[string]struct {
		node   cluster.NodeName
		reason cluster.Reason
		text   string
	}{
		"02:00:00:00:01:03": {"db3", cluster.AddressDuplicate, "10.0.0.9 is also claimed by db3 (02:00:00:00:01:03)"},
		"02:00:00:00:00:99": {"", cluster.AddressOnUnmanagedHost,
			"10.0.0.9 is also claimed by 02:00:00:00:00:99, which is not a node of this cluster"},
	} {
		hw, err := net.ParseMAC(mac)
		if err != nil {
			t.Fatal(err)
		}
		c := vipOwnershipClaim{address: "10.0.0.9", mac: hw, node: cluster.NodesByMAC(peers)[mac]}
		if c.node != want.node || c.conditionReason() != want.reason || c.String() != want.text {
			t.Errorf("%s: %s, %q", c.conditionReason(), c.node, c)
		}
	}
}

func TestVIPConflictMessage_NamesNoNodeIfMACIsVirtual(t *testing.T) {
	hw := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	c := vipOwnershipClaim{address: "10.0.0.9", mac: hw, virtualMAC: true}
	if c.conditionReason() != cluster.AddressDuplicate ||
		c.String() != "10.0.0.9 is also claimed by another host, with the VIP's virtual MAC address (02:00:00:00:00:09)" {
		t.Errorf("%s: %s", c.conditionReason(), c)
	}
}
