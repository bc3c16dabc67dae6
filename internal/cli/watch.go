package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// redraw is how often a watched screen is drawn although nothing happened:
// ages and positions move on without an event.
const redraw = time.Second

// watch shows the cluster until a person has seen enough.
func (e *Env) watch(ctx context.Context, c *api.Client) error {
	var err error
	if e.Screen && !e.JSON() {
		err = e.watchScreen(ctx, c)
	} else {
		err = e.watchLines(ctx, c)
	}
	if interrupted(ctx) {
		return nil // that is how one ends a watch
	}
	return err
}

// watchLines writes a line for every event.
func (e *Env) watchLines(ctx context.Context, c *api.Client) error {
	stream, err := c.Events(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	st, err := c.Status(ctx) // after the stream has begun: no change is missed between the two
	if err != nil {
		return err
	}
	if e.JSON() {
		err = e.PrintLine(st)
	} else {
		err = e.say(fmt.Sprintf("%s %s: %s, epoch %d\n", timeline.Moment(st.At), st.Cluster, st.Headline(), st.Epoch))
	}

	for err == nil {
		var event api.Event
		if event, err = stream.Next(); err != nil {
			return err
		}
		if e.JSON() {
			err = e.PrintLine(event)
		} else {
			err = e.say(fmt.Sprintf("%s %s\n", timeline.Moment(event.At), eventText(event)))
		}
	}
	return err
}

func eventText(ev api.Event) string {
	switch {
	case ev.Record != nil:
		r := ev.Record
		text := fmt.Sprintf("epoch %d %s", r.Epoch, r.Phase)
		switch {
		case r.Phase == cluster.PhaseHandoff:
			text += fmt.Sprintf(", %s to %s", r.Primary, r.Candidate)
		case r.Primary != "":
			text += ", primary " + string(r.Primary)
		}
		if ev.Paused {
			text += ", paused"
		}
		return text + ", by " + OrDash(string(r.By)) + ", " + timeline.Because(r.Reason, r.Detail)

	case ev.Condition != nil && ev.Kind == api.ConditionEnded:
		return fmt.Sprintf("%s: over: %s", ev.Node, timeline.Because(ev.Condition.Reason, ""))
	case ev.Condition != nil:
		return fmt.Sprintf("%s: %s", ev.Node, timeline.Because(ev.Condition.Reason, ev.Condition.Detail))
	case ev.Verdict != nil && ev.Verdict.Reason == cluster.NoReason:
		return "nothing is held back any more"
	case ev.Verdict != nil:
		return "no action: " + timeline.Because(ev.Verdict.Reason, ev.Verdict.Detail)
	case ev.Request != nil:
		return fmt.Sprintf("request %s %s%s", ev.Request.ID, ev.Request.Status,
			lead(": ", timeline.Because(ev.Request.Reason, ev.Request.Detail)))
	}

	return string(ev.Kind)
}

func lead(by, text string) string {
	if text == "" {
		return ""
	}
	return by + text
}

// watchScreen redraws a terminal. A daemon that restarts is waited for.
func (e *Env) watchScreen(ctx context.Context, c *api.Client) error {
	changed := make(chan struct{}, 1)
	ctx, stop := context.WithCancel(ctx)
	listening := make(chan struct{})
	defer func() { stop(); <-listening }()
	tick := time.NewTicker(redraw)
	defer tick.Stop()
	go func() {
		defer close(listening)
		e.listen(ctx, c, changed)
	}()
	for {
		if err := e.draw(ctx, c); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// listen says on changed that something happened, and reconnects at the pace
// of the ticker when the daemon goes away.
func (e *Env) listen(ctx context.Context, c *api.Client, changed chan<- struct{}) {
	again := time.NewTicker(redraw)
	defer again.Stop()
	for {
		if stream, err := c.Events(ctx); err == nil {
			for {
				if _, err := stream.Next(); err != nil {
					break
				}
				select {
				case changed <- struct{}{}:
				default: // it is about to be drawn anyway
				}
			}
			stream.Close()
		}

		select {
		case <-again.C:
		case <-ctx.Done():
			return
		}
	}
}

func (e *Env) draw(ctx context.Context, c *api.Client) error {
	var b strings.Builder
	b.WriteString("\x1b[H\x1b[2J") // home, erase (ECMA-48)
	st, err := c.Status(ctx)
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, api.ErrUnreachable):
		fmt.Fprintln(&b, e.paint(red, Printable(err.Error())))
	case err != nil:
		return err
	default:
		e.printStatus(&b, st)
	}
	return e.say(b.String())
}
