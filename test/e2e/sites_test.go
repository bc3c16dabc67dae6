//go:build lab

package e2e_test

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// TestMultiSite_SurvivesSiteLoss uses two data centres and a witness at a third site, as in
// docs/examples/three-sites.yaml. When all hosts of the primary's site fail at once, the other site
// must accept writes again automatically. When the other site fails, commits wait briefly, and then
// replicas at the primary's site acknowledge them.
func TestMultiSite_SurvivesSiteLoss(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Servers: 4, Witness: true, Sites: []string{"a", "a", "b", "b", "cloud"}})
	before := currentPrimary(t, l)
	v := runFaultUnderLoad(t, l, "site", "")
	assertPrimaryChanged(t, v)
	t.Logf("loss of the primary's site: outage %.0f ms, writes per server %v", v.OutageMS, v.Servers)

	primary := currentPrimary(t, l)
	a := []string{"db1", "db2"}
	if slices.Contains(a, before) == slices.Contains(a, primary) {
		t.Errorf("the primary changed from %s to %s, but both are at the failed site", before, primary)
	}
	v = runFaultUnderLoad(t, l, "site", before)
	assertPrimaryUnchanged(t, primary, v)
	t.Logf("loss of the other site: outage %.0f ms", v.OutageMS)
	if _, err := waitCondition(testContext(t), l, primary, cluster.AcksFromOneSite, false); err != nil {
		t.Error(err)
	}
}
