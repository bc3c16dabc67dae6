package server

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestZone_PublishesSiteVIPs(t *testing.T) {
	z, s := testZone(), testSnapshot()
	vip := netip.MustParseAddr("10.77.0.50")
	z.SiteVIPs = map[cluster.NodeName]netip.Addr{"db1": vip, "db2": vip}
	expect := func(s Snapshot, name string, kind uint16, want string) {
		t.Helper()
		found, _ := z.buildContents(&s).lookup(name+".shop.test.", kind)
		if len(found) != 1 || !strings.HasSuffix(fmt.Sprint(found[0]), want) {
			t.Errorf("%s has %v, want one record that ends in %q", name, found, want)
		}
	}
	expect(s, "primary", dns.TypeA, "10.77.0.50")
	expect(s, "_mysql._tcp.primary", dns.TypeSRV, "3306 primary.shop.test.")
	expect(s, "db1", dns.TypeA, "10.77.0.11")
	expect(s, "replicas", dns.TypeA, "10.77.0.12")

	withReaderVIP := s
	withReaderVIP.ReaderVIPs = map[cluster.NodeName][]netip.Addr{"db2": {netip.MustParseAddr("10.77.0.60")}}
	expect(withReaderVIP, "replicas", dns.TypeA, "10.77.0.60")
	if withReaderVIP.WithSerial(&s, 1).Serial == s.Serial {
		t.Error("the serial is unchanged although a reader VIP was bound")
	}

	s.Replicas = []cluster.NodeName{"db1"}
	expect(s, "replicas", dns.TypeA, "10.77.0.50")
	s.Primary = "db3"
	expect(s, "primary", dns.TypeAAAA, "fd77::13")
}
