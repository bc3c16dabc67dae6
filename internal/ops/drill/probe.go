package drill

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// pace is how often something is asked, and how patiently.
type pace struct {
	askers int           // that ask at the same time: one that hangs does not hide that others are answered
	every  time.Duration // an asker begins at most this often
	limit  time.Duration // of one answer
}

// An application's pool has several connections. More askers would have a server that
// hangs count so many broken handshakes that it shuts this host out (max_connect_errors).
var (
	databasePace = pace{askers: 4, every: 100 * time.Millisecond, limit: time.Second}
	pagePace     = pace{askers: 2, every: 200 * time.Millisecond, limit: 2 * time.Second}
)

// probe asks something again and again, and notes when it was answered.
type probe struct {
	name    string
	ask     func(context.Context) error
	pace    pace
	running sync.WaitGroup

	mu       sync.Mutex
	began    time.Time
	answered []time.Time // in this order
	failed   []failure
}

type failure struct {
	at  time.Time
	why string
}

func newProbe(name string, ask func(context.Context) error, p pace) *probe {
	return &probe{name: name, ask: ask, pace: p}
}

// start asks until ctx ends.
func (p *probe) start(ctx context.Context) {
	p.began = time.Now()
	for i := range p.pace.askers {
		p.running.Go(func() {
			apart := p.pace.every / time.Duration(p.pace.askers)
			if wait(ctx, time.Duration(i)*apart) != nil {
				return
			}
			tick := time.NewTicker(p.pace.every)
			defer tick.Stop()
			for ctx.Err() == nil {
				p.askOnce(ctx)
				select {
				case <-ctx.Done():
				case <-tick.C:
				}
			}
		})
	}
}

func (p *probe) askOnce(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, p.pace.limit)
	defer cancel()
	err := p.ask(limited)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch now := time.Now(); {
	case err == nil:
		p.answered = append(p.answered, now)
	case ctx.Err() == nil:
		p.failed = append(p.failed, failure{now, reason(limited, err)})
	}
}

// reason is an error in the words that a table of them has once.
func reason(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		return "no answer in time"
	}
	return timeline.Sanitize(err.Error())
}

// failures counts them, and returns the newest.
func (p *probe) failures() (n int, why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n = len(p.failed); n > 0 {
		why = p.failed[n-1].why
	}
	return n, why
}

// well reports that for so long nothing has failed, and something was answered just now.
func (p *probe) well(long time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	fresh := len(p.answered) > 0 && time.Since(p.answered[len(p.answered)-1]) < p.pace.limit
	return fresh && (len(p.failed) == 0 || time.Since(p.failed[len(p.failed)-1].at) > long)
}

// measured is what came of it since something was broken.
func (p *probe) measured(broken time.Time) Watched {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := measure(p.answered, p.began, broken, time.Now())
	w.Name = p.name
	counts := map[string]int{}
	for _, f := range p.failed {
		if counts[f.why]++; counts[f.why] == 1 {
			w.Errors = append(w.Errors, Failed{Error: f.why})
		}
	}
	for i := range w.Errors {
		w.Errors[i].Times = counts[w.Errors[i].Error]
	}
	return w
}

// once asks without the others, for a person who waits.
func once(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return ask(ctx)
}

// page is the application's own answer to whether it is well.
type page struct {
	url    string
	client *http.Client
}

func (p page) ask(ctx context.Context) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return err
	}
	answer, err := p.client.Do(q)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(answer.Body, 1<<20)); err != nil {
		return err
	}
	if answer.StatusCode >= 400 {
		return fmt.Errorf("%s answers %s", p.url, answer.Status)
	}
	return nil
}
