package api_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestStatus_DescribesSites(t *testing.T) {
	st := api.RedactForRole(auth.Anonymous, api.NewStatus(apitest.TwoDistantSites()))
	if len(st.Sites) != 2 {
		t.Fatalf("sites: %+v", st.Sites)
	}
	a, b := st.Sites[0], st.Sites[1]
	if a.Name != "a" || !slices.Equal(a.Addresses, []string{"10.1.0.50"}) || a.RoundTrip != nil || a.IfLost.Command != "baton recover --lost-site a" {
		t.Errorf("site a: %+v", a)
	}
	if b.Name != "b" || !slices.Equal(b.Addresses, []string{"10.2.0.50"}) || b.RoundTrip.Duration() != 20*time.Millisecond ||
		b.IfLost.Outcome != cluster.LossCommitsStall {
		t.Errorf("site b: %+v", b)
	}
	if got, want := st.Acks.Remote.String(), "each commit waits 20 ms longer: the round trip to db3 in site b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStatus_OmitsCrossSiteAckDelayWhenLocalReplicaAcknowledges(t *testing.T) {
	s := apitest.TwoDistantSites()
	s.Record.Quorums[0].Members = []cluster.NodeName{"db2", "db3"}
	if remote := api.NewStatus(s).Acks.Remote; remote != nil {
		t.Errorf("got %s", remote)
	}
}

func TestStatus_OmitsSitesInSingleSiteCluster(t *testing.T) {
	s := apitest.OneHostDown()
	s.Settings.Nodes[2].Site = "a"
	s = apitest.WithDecisionInput(s)
	if st, timing := api.NewStatus(s), api.EstimateOutage(s, nil, api.ClientPath{}).SiteTiming; st.Sites != nil || timing != nil {
		t.Errorf("sites %+v, timing %+v", st.Sites, timing)
	}
}

func TestEstimateOutage_RecommendsProfileForRoundTrips(t *testing.T) {
	wan := config.NetworkTiming{Profile: config.WANProfile, Lease: 10 * time.Second, MaxRoundTrip: 100 * time.Millisecond}
	s := apitest.TwoDistantSites()
	s.Settings.Lease = wan.Lease
	got := api.EstimateOutage(s, nil, api.ClientPath{Timing: wan})
	if first := got.Advice[0]; !strings.HasPrefix(got.SiteTiming.Recommended, "profile: balanced") ||
		first.Saves.Duration() != 8400*time.Millisecond || !strings.Contains(first.Text, got.SiteTiming.Recommended) {
		t.Errorf("timing %+v, first advice %+v", got.SiteTiming, first)
	}
	if slices.ContainsFunc(got.Advice, func(a api.Advice) bool { return strings.Contains(a.Text, "profile fast") }) {
		t.Errorf("the profile fast is recommended across sites: %+v", got.Advice)
	}
}
