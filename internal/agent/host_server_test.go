package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

// oldServer is not supported.
type oldServer struct{ db.Server }

func (oldServer) Observe(context.Context) (db.Observation, error) {
	return db.Observation{}, fmt.Errorf("observe the server: %w", flavor.CheckSupported(map[string]string{"version": "5.7.44"}))
}

func TestAnAgentEndsBesideAServerThatIsNotSupported(t *testing.T) {
	for observes, ends := range map[bool]bool{false: true, true: false} {
		ctx, end := context.WithCancelCause(t.Context())
		h := &hostParts{database: oldServer{}, observes: observes, end: end,
			executor: &stepRunner{history: errant.OpenHistoryWatch(t.TempDir(), false, slog.New(slog.DiscardHandler))}}
		_, _, _ = h.read(ctx)
		_, refused := errors.AsType[*flavor.Error](context.Cause(ctx))
		if refused != ends {
			t.Errorf("in mode observe %v: the agent ends: %v, want %v", observes, refused, ends)
		}
	}
}
