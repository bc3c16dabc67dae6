package decide

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withThreeLocations adds a witness in site b and one in site c to the layout of withTwoSites.
func withThreeLocations(w *World) {
	withWitnesses("w1", "w2")(w)
	w.Settings.Nodes[3].Site, w.Settings.Nodes[4].Site = "b", "c"
}

func summarizeLoss(f cluster.LossForecast) string {
	parts := []string{string(f.Outcome), string(f.Primary)}
	if f.MayLoseWrites {
		parts = append(parts, "lossy")
	}
	for _, why := range f.Reasons {
		parts = append(parts, string(why.Reason))
	}
	if f.AssumesStoreSurvives {
		parts = append(parts, "assuming the store")
	}
	if f.Command != "" {
		parts = append(parts, fmt.Sprintf("`%s`", f.Command))
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " ")
}

func TestForecastLossOfHosts_PredictsOutcomeAndOperatorCommand(t *testing.T) {
	type options = []worldOption
	siteA, siteB := nodeNames{"db1", "db2"}, nodeNames{"db3", "w1"}
	strict := func(w *World) { w.Settings.StrictAcrossSites = true }
	wait := func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }
	manual := func(w *World) { w.Settings.ManualSites = []string{"b"} }
	never := func(w *World) { w.Settings.Nodes[2].NeverPromote = true }
	paused := editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "ann"} })
	async := func(w *World) {
		w.Settings.Durability, w.Record.Quorums = cluster.Async, []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}}
	}
	service := func(w *World) { async(w); w.Settings.Service = true }

	for name, tt := range map[string]struct {
		changes options
		lost    nodeNames
		want    string
	}{
		"2+1, the primary's host": {nil, nodeNames{"db1"}, "failover db2"},
		"2+1, the local replica":  {nil, nodeNames{"db2"}, "no-change db1"},
		"2+1, the majority site":  {nil, siteA, "needs-operator no-store-quorum `baton recover --lost-site a`"},
		"2+1, the majority site while only it acknowledges": {options{withAckSet("db2")}, siteA,
			"needs-operator lossy no-store-quorum awaiting-promises `baton recover --lost-site a`"},
		"2+1, the majority site, and no survivor may be promoted": {options{never}, siteA, "needs-operator no-store-quorum"},
		"2+1, the other site": {nil, nodeNames{"db3"}, "commits-stall db1 acks-of-one-site"},
		"2+1, the other site, strict": {options{strict}, nodeNames{"db3"},
			"needs-operator db1 too-few-ack-replicas `baton config set durability.across_sites=true --without db3`"},
		"2+1, the other site while a node is down": {options{withStaleFact("db2")}, nodeNames{"db3"},
			"needs-operator no-store-quorum `baton recover --lost db2,db3`"},
		"2+1, all nodes": {nil, nodeNames{"db1", "db2", "db3"}, "needs-operator lossy no-store-quorum awaiting-promises"},

		"external store, the majority site": {options{withExternalStore("e1", "e2", "e3"), leaseKeptByNodes}, siteA,
			"needs-operator no-lease-quorum assuming the store `baton recover --lost-site a`"},
		"external store, all replicas": {options{withExternalStore("e1", "e2", "e3"), leaseKeptByNodes}, nodeNames{"db2", "db3"},
			"commits-stall db1 " + string(cluster.AckSetEmpty) + " assuming the store"},
		"external store on the nodes": {options{withExternalStore("db1", "db2", "db3")}, siteA,
			"needs-operator no-store-quorum `baton recover --lost-site a`"},

		"three locations, site a": {options{withThreeLocations, leaseKeptByNodes}, siteA, "failover db3"},
		"three locations, site b": {options{withThreeLocations}, siteB, "commits-stall db1 acks-of-one-site"},
		"three locations, site c": {options{withThreeLocations}, nodeNames{"w2"}, "no-change db1"},
		"three locations, site a, b is manual": {options{withThreeLocations, manual}, siteA,
			"needs-operator db3 nobody-to-promote `baton failover --to db3`"},
		"three locations, site a, paused": {options{withThreeLocations, paused}, siteA, "needs-operator db3 paused `baton failover`"},
		"three locations, site a while only it acknowledges": {options{withThreeLocations, withAckSet("db2")}, siteA,
			"needs-operator db3 lossy awaiting-promises `baton failover --force`"},
		"three locations, site a, strict and wait": {options{withThreeLocations, strict, wait}, siteA,
			"needs-operator db3 too-few-ack-replicas `baton config set durability.across_sites=true durability.alone=continue --without db1,db2`"},
		"three locations, site a, asynchronous": {options{withThreeLocations, async}, siteA, "failover db3 lossy asynchronous"},
		"three locations, site b, asynchronous": {options{withThreeLocations, async}, siteB, "no-change db1"},
		"three locations, site a of a service":  {options{withThreeLocations, service}, siteA, "failover db3"},

		"no primary":   {options{electingAfterDb1}, siteA, "unknown lossy no-primary"},
		"no store now": {options{func(w *World) { w.StoreUnavailable = true }}, siteA, "unknown lossy store-silent"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(append(options{withTwoSites}, tt.changes...)...)
			if f := ForecastLossOfHosts(w, tt.lost, testNow); summarizeLoss(f) != tt.want {
				t.Errorf("got  %s\nwant %s\n%+v", summarizeLoss(f), tt.want, f)
			}
		})
	}
}
