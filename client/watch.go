package client

import (
	"context"
	"time"
)

// hurry is for how long the source is asked every [search] while it names no primary. No
// switch takes longer: after that it is asked as seldom as at other times.
const hurry = 15 * time.Second

// watch asks the source for the primary until ctx ends: seldom while all is well.
func (c *Connector) watch(ctx context.Context) {
	var failing time.Time // since then; zero: it is not
	for {
		primary, err := c.look(ctx)
		if ctx.Err() != nil {
			return
		}

		before, _ := c.state()
		pause := c.options.Every
		if err != nil {
			if failing.IsZero() {
				failing = time.Now()
				c.tell(Event{Kind: NoPrimary, From: before.primary, Err: err})
			}
			if time.Since(failing) < hurry {
				pause = search
			}
			primary = before.primary // the source may have failed while the primary is healthy
		}
		c.set(state{primary: primary, why: err})
		if primary != before.primary && before.primary != "" {
			closed := c.wires.end(func(w *wire) bool { return !w.writes || w.server == primary })
			e := Event{Kind: Switched, From: before.primary, To: primary, Closed: closed}
			if !failing.IsZero() {
				e.Took = time.Since(failing)
			}
			c.tell(e)
		}
		if err == nil {
			failing = time.Time{}
		}

		if !c.rest(ctx, pause) {
			return
		}
	}
}

func (c *Connector) look(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	return c.options.Source.Primary(ctx)
}

// rest waits until it is time to look again, or somebody raises an alarm. After one it
// waits for a moment all the same: who has met a dead server meets it again at once.
func (c *Connector) rest(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	case <-c.alarms:
	}

	timer.Reset(min(pause, search))
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
