package agent

import (
	"context"
	"sync"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// lastAnswers are when each other server last answered this node.
type lastAnswers struct {
	mu sync.Mutex
	at map[cluster.NodeName]cluster.Instant
}

func (a *lastAnswers) saw(n cluster.NodeName, at cluster.Instant) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at == nil {
		a.at = map[cluster.NodeName]cluster.Instant{}
	}
	a.at[n] = at
}

func (a *lastAnswers) of(n cluster.NodeName) cluster.Instant {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.at[n]
}

// suspect notes on the timeline that the primary's renewals are missing, since the last
// one: a host that is gone tells nobody when its clients began to wait.
func (l *loop) suspect() {
	r, lease := l.Cache.Record, l.Cache.Lease
	seen := l.voter.now().LastContact(lease)
	late := clock.Now().Sub(seen) > l.Settings.RenewInterval+2*l.Settings.StoreTimeout
	if len(r.Voters) > 0 && !late {
		l.renewed()
	}
	if r.Primary == "" || r.Primary == l.Self || l.suspected != nil || lease.Holder != r.Primary ||
		r.Phase == cluster.PhasePromoting && lease.Epoch != r.Epoch {
		return // nobody has a lease that could be missed
	}
	if late {
		l.suspected = l.timeline.Since(timeline.StepDetect, seen, string(r.Primary)+" does not renew its lease")
	}
}

// renewed ends the sign that the primary's renewals are missing.
func (l *loop) renewed() {
	l.suspected.End(timeline.Cleared, "it renewed")
	l.suspected = nil
}

// proved notes that the primary is being replaced because others do not see it any more.
// Its server's last answer counts as well: it goes on without its agent for as long as the
// gate is open, and without the network its agent goes on renewing.
func (l *loop) proved(primary cluster.NodeName, why cluster.Reason) {
	missed, unheard := l.suspected != nil, why == cluster.PrimaryUnreachable || why == cluster.NetworkLost
	if primary == l.Self || !missed && !unheard {
		return
	}
	if at := l.answered.of(primary); at != 0 && (!missed || at > l.voter.now().LastContact(l.Cache.Lease)) {
		l.timeline.Since(timeline.StepDetect, at, "the server of "+string(primary)+" had answered until then").End(
			timeline.OK, "")
	}
	l.suspected.End(timeline.OK, "")
	l.suspected = nil
}

// renewLease writes the lease and notes when: by that the others' clocks are placed beside
// this one's, should it be cut off. The keeper does not wait for the timeline.
func (a *Agent) renewLease(ctx context.Context, r node.Renewal) (cluster.Revision, error) {
	rev, err := a.store.writeLease(ctx, r)
	if err == nil {
		go a.recorder.Beacon(rev, true)
	}
	return rev, err
}
