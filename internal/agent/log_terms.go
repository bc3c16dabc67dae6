package agent

import (
	"context"
	"log/slog"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withClusterTerms returns a logger whose messages use the terms of the cluster, such as "active
// node" for a service. Keys and values stay unchanged, so that one log query fits all clusters.
func withClusterTerms(log *slog.Logger, s cluster.Settings) *slog.Logger {
	if !s.Service {
		return log
	}
	return slog.New(termsHandler{log.Handler(), s.Terminology()})
}

// termsHandler rewords log messages. They are constants, so they contain no text of the user.
type termsHandler struct {
	slog.Handler
	terms cluster.Terminology
}

func (h termsHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Message = h.terms.Text(r.Message)
	return h.Handler.Handle(ctx, r)
}

func (h termsHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return termsHandler{h.Handler.WithAttrs(attrs), h.terms}
}

func (h termsHandler) WithGroup(name string) slog.Handler {
	return termsHandler{h.Handler.WithGroup(name), h.terms}
}
