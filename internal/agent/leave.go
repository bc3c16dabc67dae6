package agent

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// stopping is why a switchover is asked for when an agent is stopped.
const stopping = "its agent is being stopped"

// handRoleOver has another node take the role, as planned, before this agent stops or is
// replaced: by a request like a person's, so that nobody is refused and no failure is counted.
// It returns when that is done, or cannot be.
func (a *Agent) handRoleOver(ctx context.Context, why string) {
	if a.Config.Mode == cluster.ModeObserve || a.host.witness {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, a.handoverLimit())
	defer cancel()
	for asked := ""; ; {
		s, err := askLoop(ctx, a, func(l *loop) departure { return departureOf(l, asked, why) })
		switch {
		case err != nil:
			a.Log.Warn("the role is not handed over in time", "err", err)
			a.withdraw(ctx, asked)
			return
		case s.over:
			if s.refused != "" {
				a.Log.Warn("nobody takes the role over", "why", s.refused)
			}
			if s.refused != "" && asked != "" {
				_ = a.Forget(ctx, asked) // at worst it stays in the store
			}
			a.store.handLead(ctx, s.leads) // once now, and not twice when this member has gone
			return

		case s.ask != nil:
			call, cancel := context.WithTimeout(ctx, a.settings.GracePeriod())
			err := a.Submit(call, *s.ask)
			cancel()
			if err != nil {
				a.Log.Warn("ask for somebody to take the role over", "err", err)
				return
			}
			asked = s.ask.ID
		}

		clock.Waited(ctx, 10*time.Millisecond)
	}
}

// withdraw deletes a request that still waits for its candidate, although ctx has ended.
func (a *Agent) withdraw(ctx context.Context, id string) {
	if id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.settings.GracePeriod())
	defer cancel()
	_ = a.Forget(ctx, id) // at worst it is refused in the next epoch
}

// handoverLimit is how long handRoleOver waits, by the configuration in force.
func (a *Agent) handoverLimit() time.Duration {
	now := a.inForce()
	return now.config.HookWait() + now.settings.HandoffTimeout + 2*now.settings.GracePeriod()
}

// departure is how far a node has come that hands the role over because it leaves.
type departure struct {
	ask     *cluster.Request // to be submitted now
	over    bool             // there is nothing to wait for any more
	refused string
	leads   []cluster.NodeName // who is to lead the store, if it was this node's role
}

func departureOf(l *loop, asked, why string) departure {
	r := l.Cache.Record
	silent, _ := l.hearing.state(clock.Now())
	switch {
	case l.Cache.RecordRev == 0:
		return departure{over: true}
	case silent:
		return departure{over: true, refused: "the store does not answer this node"}
	case r.Primary != l.Self:
		if r.Previous != l.Self || !r.Planned {
			return departure{over: true}
		}
		// Its clients are told, and its server follows the new primary.
		told := r.Phase == cluster.PhaseSteady && l.Host.BoundCount == 0 && l.Host.Gate != reconcile.GateHeld
		return departure{over: told && (asked == "" || l.Server.Replica.Started), leads: leaders(r, l.Self, l.Settings)}

	case r.Phase != cluster.PhaseSteady:
		return departure{}
	case asked == "":
		return departure{ask: &cluster.Request{
			SchemaVersion: cluster.SchemaVersion, ID: "switchover-" + strings.ToLower(rand.Text()[:10]), Kind: cluster.RequestSwitchover,
			By: string(l.Self), Why: why, Epoch: r.Epoch, At: l.wall().UTC().Format(time.RFC3339Nano),
			SlowWriters: true, // the alternative is a failover, which blocks clients until the backlog is applied
		}}
	}

	if q, there := l.Cache.Requests[asked]; there {
		return departure{over: q.Value.Refused != "", refused: q.Value.Refused}
	}
	return departure{over: r.Request == asked, refused: r.Detail} // it was called off
}

// leave gives up the role if this node has it, and waits until the record says
// so, for at most two leases.
func (a *Agent) leave(ctx context.Context) {
	left := make(chan struct{})
	var once sync.Once
	a.post(func(l *loop) {
		l.ShuttingDown = true
		l.left = func() { once.Do(func() { close(left) }) }
	})
	limit := time.NewTimer(2*a.settings.GracePeriod() + time.Second)
	defer limit.Stop()
	select {
	case <-left:
		a.Log.Info("agent leaves")
	case <-limit.C:
		a.Log.Warn("agent leaves without having handed the role over: nobody could take it, or the store does not answer")
	case <-ctx.Done():
	}
}
