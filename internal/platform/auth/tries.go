package auth

import (
	"maps"
	"sync"
	"time"
)

const (
	mostTries = 10          // wrong ones
	triesFor  = time.Minute // in which they count, from one address
	addresses = 10_000      // that are remembered
)

// tries counts what was wrong, by the address that it came from.
type tries struct {
	mu   sync.Mutex
	from map[string]*wrong
}

type wrong struct {
	count int
	until time.Time
}

// spent reports how long an address has to wait; 0: not at all.
func (t *tries) spent(from string, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.from[from]
	if w == nil || w.count < mostTries {
		return 0
	}
	return max(w.until.Sub(now), 0)
}

// failed notes a wrong one.
func (t *tries) failed(from string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.from == nil {
		t.from = map[string]*wrong{}
	}
	if len(t.from) >= addresses {
		maps.DeleteFunc(t.from, func(_ string, w *wrong) bool { return now.After(w.until) })
	}
	if len(t.from) >= addresses {
		clear(t.from) // so many at once are nobody who mistypes: the length of a token keeps them out
	}
	w := t.from[from]
	if w == nil || now.After(w.until) {
		w = &wrong{until: now.Add(triesFor)}
		t.from[from] = w
	}
	w.count++
}
