package e2e_test

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// TestAWholeSiteIsLost: two data centres and a witness elsewhere, as in
// docs/examples/three-sites.yaml. All hosts of the primary's are gone in one moment, and
// the others write again by themselves. When it is the other one, commits wait for a
// moment, and replicas next to the primary acknowledge.
func TestAWholeSiteIsLost(t *testing.T) {
	t.Parallel()
	l := up(t, lab.Options{Servers: 4, Witness: true, Sites: []string{"a", "a", "b", "b", "cloud"}})
	before := primaryOf(t, l)
	v := drill(t, l, "site", "")
	moved(t, v)
	t.Logf("the site of the primary: outage %.0f ms, by server %v", v.OutageMS, v.Servers)

	primary := primaryOf(t, l)
	a := []string{"db1", "db2"}
	if slices.Contains(a, before) == slices.Contains(a, primary) {
		t.Errorf("the role went from %s to %s, which were lost together", before, primary)
	}
	v = drill(t, l, "site", before)
	stayed(t, primary, v)
	t.Logf("the other site: outage %.0f ms", v.OutageMS)
	if _, err := waitCondition(inTime(t), l, primary, cluster.AcksFromOneSite, false); err != nil {
		t.Error(err)
	}
}
