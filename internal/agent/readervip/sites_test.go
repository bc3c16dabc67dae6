package readervip

import (
	"net/netip"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestReaderVIP_StaysInItsSite(t *testing.T) {
	c := newTestCluster()
	for _, h := range c.hosts {
		h.Settings.Nodes = []cluster.Node{{Name: "db1", Site: "a"}, {Name: "db2", Site: "a"}, {Name: "db3", Site: "b"}}
		h.Sites = map[netip.Addr]string{vip4: "b", vip6: "a"}
	}
	c.advance(t, 2)
	c.expect(t, "both sites have a healthy replica", "db3", "db2")

	c.setEpoch("db1", 5, "db3")
	c.advance(t, 2)
	c.expect(t, "the primary's site has no healthy replica", "db3", "db1")

	c.setEpoch("db1", 5, "db2")
	c.advance(t, 8)
	c.expect(t, "the other site has no healthy replica", "", "db2")
	if got, want := c.hosts["db1"].status.UnboundDetail, "10.77.0.60 is on no host: no replica in site b is healthy and at most 10s behind"; got != want {
		t.Errorf("db1 reports %q, want %q", got, want)
	}
}
