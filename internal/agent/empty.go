package agent

import (
	"context"
	"log/slog"

	"github.com/baton-db/baton/internal/core/cluster"
)

// emptiness tells whether this host's server holds nobody's data yet. Once there is
// some it is not asked again until it restarts, for others may have replaced it then.
type emptiness struct {
	fillable func() bool // this host can give its server a copy of another one's data
	ask      func(context.Context) (bool, error)
	log      *slog.Logger

	holds string // start identity of the server that was found to hold data
}

// of is called with one observation after the other, never with two at a time.
func (e *emptiness) of(ctx context.Context, s cluster.ServerFact) bool {
	if s.Marker != 0 || e.holds == s.Incarnation || !e.fillable() {
		return false
	}
	empty, err := e.ask(ctx)
	if err != nil {
		e.log.Debug("see whether the server is empty", "err", err)
		return false
	}
	if !empty {
		e.holds = s.Incarnation
	}
	return empty
}
