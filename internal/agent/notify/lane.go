package notify

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// lane is one receiver's queue. What a receiver does not want, although it answers, is tried
// again once the others have gone through: one message must not hold up all that follow.
type lane struct {
	Receiver
	log *slog.Logger

	mu    sync.Mutex
	queue []queued
	news  chan struct{}
	sent  []time.Time // messages of the last minute
}

type queued struct {
	Notice
	at      time.Time
	refused int // how often
}

func (l *lane) put(n Notice) (dropped string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == waiting {
		dropped = l.queue[0].Title()
		l.queue = l.queue[1:]
	}
	l.queue = append(l.queue, queued{Notice: n, at: time.Now()})
	select {
	case l.news <- struct{}{}:
	default:
	}
	return dropped
}

// next is what goes into the next message. It stays in the queue until it is told.
func (l *lane) next() []Notice {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.news:
	default:
	}
	if len(l.queue) == 0 {
		return nil
	}

	least := slices.MinFunc(l.queue, func(a, b queued) int { return a.refused - b.refused }).refused
	var all []Notice
	for _, q := range l.queue {
		if q.refused == least {
			all = append(all, q.Notice)
		}
	}
	if least > 0 { // alone it may pass
		return all[:1]
	}
	return all[:l.Sender.Gather(all)]
}

// run tells until ctx ends.
func (l *lane) run(ctx context.Context) {
	pause := firstTry
	for ctx.Err() == nil {
		now := l.next()
		if len(now) == 0 {
			l.wait(ctx, tooLate, true)
			continue
		}
		if early := l.early(); early > 0 {
			l.wait(ctx, early, false) // what comes meanwhile goes into the same message
			continue
		}

		err := l.tell(ctx, now)
		if err == nil {
			pause = firstTry
			continue
		}
		if ctx.Err() != nil {
			return
		}
		wait := pause
		var asks interface{ RetryAfter() time.Duration }
		if errors.As(err, &asks) {
			wait = max(wait, min(asks.RetryAfter(), longest))
		}
		l.wait(ctx, wait, refused(err))
		pause = min(2*pause, longest)
	}
}

// wait returns after a pause, or with news if those may go before it is over.
func (l *lane) wait(ctx context.Context, pause time.Duration, orNews bool) {
	news := l.news
	if !orNews {
		news = nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	case <-news:
	}
}

// tell makes one attempt, and takes out of the queue what is told, or too old.
func (l *lane) tell(ctx context.Context, now []Notice) error {
	l.sent = append(l.sent, time.Now())
	err := Try(ctx, l.Sender, now...)
	if ctx.Err() != nil && err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = slices.DeleteFunc(l.queue, func(q queued) bool {
		log, tried := l.log.With("receiver", l.Name, "notice", q.Title()), slices.Contains(now, q.Notice)
		switch {
		case tried && err == nil:
			log.Info("told")
			return true
		case err != nil && time.Since(q.at) > tooLate:
			log.Error("a receiver could not be told, and it is given up", "err", err)
			return true
		case tried:
			log.Warn("a receiver could not be told; it is tried again", "err", err)
		}
		return false
	})
	if refused(err) {
		for i, q := range l.queue {
			if slices.Contains(now, q.Notice) {
				l.queue[i].refused++
			}
		}
	}

	return err
}

// early is how long the next message has to wait so that the receiver takes all: half of
// what it takes in a minute goes at once, the rest spread out.
func (l *lane) early() time.Duration {
	half := l.Sender.PerMinute() / 2
	if half == 0 {
		return 0
	}
	l.sent = slices.DeleteFunc(l.sent, func(at time.Time) bool { return time.Since(at) >= time.Minute })
	if len(l.sent) < half {
		return 0
	}
	return time.Until(l.sent[len(l.sent)-1].Add(time.Minute / time.Duration(half)))
}
