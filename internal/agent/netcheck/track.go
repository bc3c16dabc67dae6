package netcheck

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/platform/clock"
)

// tracking judges one interface of the clients' network by what looks at it
// found. It is lost only after it has been bad for the limit without a break and
// for as many looks as the configuration asks for: a blip moves nothing. One that
// is back is suspect for the limit before it is up: where the gateway itself was
// away, one node sees its return before another does, and must not count as better
// off meanwhile.
type tracking struct {
	since cluster.Instant // of the first look of a row that found the same
	bad   int             // looks in a row
	good  int
	lost  bool
	back  bool // it was lost, and is not believed to be well yet
}

// state is how the network counts now.
func (t *tracking) state() cluster.HealthState {
	switch {
	case t.lost:
		return cluster.HealthDown
	case t.bad > 0 || t.back:
		return cluster.HealthSuspect
	}
	return cluster.HealthUp
}

// looked takes in one look, which began then.
func (t *tracking) looked(well bool, began, now cluster.Instant, limit time.Duration, failures, recover int) {
	if well {
		if t.good == 0 {
			t.since = began
		}
		t.bad, t.good = 0, t.good+1
		if t.good >= recover {
			t.lost = false
			t.back = t.back && now.Sub(t.since) < limit
		}
		return
	}

	if t.bad == 0 {
		t.since = began
	}
	t.bad, t.good = t.bad+1, 0
	if t.bad >= failures && now.Sub(t.since) >= limit {
		t.lost, t.back = true, true
	}
}

// TrackerOptions say what is tracked, and who hears of it.
type TrackerOptions struct {
	Config func() *config.Config // that is in force now; which networks there are does not change
	Log    *slog.Logger
	// Report is told how they count, all in one, whenever that changes.
	Report func(cluster.HealthResult)
}

// Run watches the clients' networks that the configuration names, each by itself, so that
// a gateway that does not answer holds up none, until ctx ends.
func Run(ctx context.Context, o TrackerOptions) {
	c := o.Config()
	if len(c.Detection.Track) == 0 {
		return
	}
	asker, err := vip.NewAsker(vip.Config{AskWait: time.Hour}, o.Log) // each look has its own deadline
	if err != nil {
		o.Log.Error("the clients' networks are not tracked", "err", err)
		return
	}

	var mu sync.Mutex
	seen := make([]cluster.HealthResult, len(c.Detection.Track))
	var trackers sync.WaitGroup
	for i, t := range c.Detection.Track {
		trackers.Go(func() {
			o.track(ctx, asker, t, func(v cluster.HealthResult) {
				mu.Lock()
				defer mu.Unlock()
				seen[i] = v
				o.Report(worst(seen))
			})
		})
	}
	trackers.Wait()

	if err := asker.Close(); err != nil {
		o.Log.Debug("close what tracks the clients' networks", "err", err)
	}
}

// worst is all tracked networks in one: as bad as the worst, which is named.
func worst(all []cluster.HealthResult) cluster.HealthResult {
	for _, s := range []cluster.HealthState{cluster.HealthDown, cluster.HealthSuspect, cluster.HealthUp} {
		var evidence []string
		found := false
		for _, v := range all {
			if v.State != s {
				continue
			}
			found = true
			if v.Evidence != "" {
				evidence = append(evidence, v.Evidence)
			}
		}
		if found {
			return cluster.HealthResult{State: s, Evidence: strings.Join(evidence, "; ")}
		}
	}
	return cluster.HealthResult{}
}

// linkProber is what track needs of a vip.Asker.
type linkProber interface {
	Carrier(ifname string) (bool, error)
	Ask(ctx context.Context, ifname string, ip netip.Addr) (net.HardwareAddr, error)
}

// track looks at one network until ctx ends, quicker after a bad look, and says how it
// counts whenever that changes.
func (o TrackerOptions) track(ctx context.Context, asker linkProber, t config.Track, say func(cluster.HealthResult)) {
	var track tracking
	var said cluster.HealthResult
	for next := range clock.Rounds(ctx, nil) {
		c := o.Config()
		d, settings := c.Detection, c.Settings()
		began := clock.Now()
		look, cancel := context.WithTimeout(ctx, d.Timeout.Host)
		wrong := lookAt(look, asker, t)
		cancel()
		if ctx.Err() != nil {
			return
		}

		// By the time one is sure, every node has looked: of a gateway that fails
		// all of them, none is to believe that it alone is cut off.
		limit := max(settings.GracePeriod(), d.Normal+d.Timeout.Host+settings.PollInterval())
		track.looked(wrong == "", began, clock.Now(), limit, d.Failures, d.Recover)
		v := cluster.HealthResult{State: track.state(), Evidence: wrong}
		if wrong == "" && v.State != cluster.HealthUp {
			v.Evidence = said.Evidence // good again, and not for long enough to be believed
		}
		every := d.Normal
		if v.State != cluster.HealthUp {
			every = d.Critical
		}
		next.Reset(every)

		if v.State != said.State || v.Evidence != said.Evidence {
			o.Log.Info("a tracked network", "interface", t.Interface, "state", v.State, "evidence", v.Evidence)
			said = v
			say(v)
		}
	}
}

// lookAt returns what is wrong with a network, or nothing.
func lookAt(ctx context.Context, asker linkProber, t config.Track) string {
	carrier, err := asker.Carrier(t.Interface)
	switch {
	case err != nil:
		return err.Error()
	case !carrier:
		return t.Interface + " has no carrier"
	case !t.Gateway.IsValid():
		return ""
	}
	if _, err := asker.Ask(ctx, t.Interface, t.Gateway); err != nil {
		return fmt.Sprintf("the gateway %s behind %s does not answer", t.Gateway, t.Interface)
	}
	return ""
}
