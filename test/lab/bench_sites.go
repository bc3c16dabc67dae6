package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/process"
)

// SitesBenchResult holds the measurements of BenchSites. Durations are in milliseconds.
type SitesBenchResult struct {
	Flavor   string      `json:"flavor"`
	Profile  string      `json:"profile"`
	RTTMS    float64     `json:"rtt_ms"`
	TTLMS    float64     `json:"ttl_ms"`
	HostLost BenchResult `json:"host_lost"` // the primary's host loses power; three sites
	// HostLostInSiteMS is the outage of HostLost for a client in the primary's site.
	HostLostInSiteMS Range       `json:"host_lost_in_site_ms"`
	SiteLost         BenchResult `json:"site_lost"` // the primary's site loses power; three sites
	// Recovery has the time from the start of `baton recover` to the first write as its outage; 2+1.
	Recovery BenchResult `json:"recovery"`
	// CommitAcrossMS and CommitLocalMS are the latencies of a client in the primary's site, with
	// durability.across_sites true and false.
	CommitAcrossMS Range   `json:"commit_across_ms"`
	CommitLocalMS  Range   `json:"commit_local_ms"`
	Machine        Machine `json:"machine"`
}

// benchSiteLease is the lease that `baton doctor` recommends for DefaultSiteRTT.
const benchSiteLease = "1600ms"

// BenchSites measures failovers and commits in a temporary lab with three sites, and `baton recover`
// in temporary 2+1 labs. All labs have default settings without the failover rate limits. If o has
// no profile, they use the recommended timing. After an error it returns the results so far.
func BenchSites(ctx context.Context, o Options, runs int, progress io.Writer) (SitesBenchResult, error) {
	o.Defaults, o.ExtraConfig = true, configSection{"automation": UnlimitedFailovers()}
	timing := o.Profile
	if o.Profile == "" {
		o.Profile, o.ExtraConfig["timing"] = string(config.BalancedProfile), configSection{"lease": benchSiteLease}
		timing = o.Profile + " with timing.lease: " + benchSiteLease
	}
	two, three := o.withSitesOf(TwoSites()), o.withSitesOf(ThreeSites())
	if o.SiteRTT != 0 {
		two.SiteRTT, three.SiteRTT = o.SiteRTT, o.SiteRTT
	}
	three, err := three.withDefaults()
	if err != nil {
		return SitesBenchResult{}, fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	r := SitesBenchResult{Flavor: three.Flavor, Profile: timing, RTTMS: milliseconds(three.SiteRTT), TTLMS: milliseconds(dnsTTL),
		Machine: LocalMachine()}
	err = WithLab(ctx, three, progress, func(l *Lab) error { return l.benchThreeSites(ctx, runs, &r, progress) })
	if err == nil {
		err = benchRecovery(ctx, two, runs, &r.Recovery, progress)
	}
	r.Machine.LoadAfter = LoadAverage()
	return r, err
}

func (l *Lab) benchThreeSites(ctx context.Context, runs int, r *SitesBenchResult, progress io.Writer) (err error) {
	bench := func(name string) (BenchResult, error) {
		f, err := FaultByName(name)
		if err != nil {
			return BenchResult{}, err
		}
		fmt.Fprintf(progress, "measuring the fault %s\n", name)
		return l.Bench(ctx, f, runs, load.Options{}, progress)
	}
	if r.CommitAcrossMS, err = l.measureCommitLatency(ctx); err != nil {
		return err
	}
	r.HostLost, err = bench("power")
	r.HostLostInSiteMS = rangeOf(r.HostLost.Verdicts, func(v Verdict) float64 { return v.InSiteOutageMS })
	if err != nil {
		return err
	}
	if r.SiteLost, err = bench("site"); err != nil {
		return err
	}
	if err := l.acknowledgeLocally(ctx); err != nil {
		return err
	}
	r.CommitLocalMS, err = l.measureCommitLatency(ctx)
	return err
}

// latencySamples is the number of commits in one measurement of the commit latency.
const latencySamples = 200

// measureCommitLatency returns the latency of single-row commits on one connection from the primary's
// site.
func (l *Lab) measureCommitLatency(ctx context.Context) (Range, error) {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	c, err := l.Load.Start(ctx, load.Options{Workers: -1, PlainClients: -1, IdleConns: -1})
	if err != nil {
		return Range{}, err
	}
	err = WaitUntil(ctx, "a client in the primary's site has committed enough rows", func(context.Context) error {
		if n := len(c.Journal().LocalAcks); n < latencySamples {
			return fmt.Errorf("%d of %d commits", n, latencySamples)
		}
		return nil
	})
	return rangeOf(c.Stop().LocalAcks, func(a load.Ack) float64 { return milliseconds(a.Acked - a.Sent) }), err
}

// acknowledgeLocally sets durability.across_sites to false, and waits until a replica in the primary's
// site is in the ack set.
func (l *Lab) acknowledgeLocally(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	if err := process.Run(ctx, l.Binary, "config", "set", "durability.across_sites=false", "--socket", l.ControlSocket(primary)); err != nil {
		return err
	}
	return WaitUntil(ctx, "a replica in the primary's site acknowledges", func(ctx context.Context) error {
		st, err := l.Agents.Status(ctx, primary)
		if err == nil && !slices.ContainsFunc(st.Acks.Members, func(n cluster.NodeName) bool { return l.SiteOf(string(n)) == l.SiteOf(primary) }) {
			err = errors.New("all members of the ack set are in other sites")
		}
		return err
	})
}
