package client

import (
	"context"
	"log/slog"
	"time"
)

// EventKind identifies the kind of an [Event].
type EventKind string

// The kinds of events.
const (
	// Switched reports that the primary has changed from one server to another. It is not sent
	// for the first primary that a connector finds.
	Switched EventKind = "switched"
	// NoPrimary reports that the source has not found a primary.
	NoPrimary EventKind = "no-primary"
	// NoReplicas reports that the source has failed to list the replicas. The last list stays in use.
	NoReplicas EventKind = "no-replicas"
	// SentAgain reports that a request is resent, because it had no effect or is [Idempotent].
	SentAgain EventKind = "sent-again"
	// Lost reports that a request has failed with an [Error].
	Lost EventKind = "lost"
)

// Event describes something that a connector did or observed.
type Event struct {
	Kind     EventKind
	From, To string        // The old and the new server, as host:port. Only Switched events set To.
	Closed   int           // In a Switched event, the number of closed connections to the old primary.
	Took     time.Duration // In a Switched event, the time during which no primary was known.
	Err      error         // The error that caused the event. Switched events have none.
}

func (c *Connector) emitEvent(e Event) {
	if c.options.OnEvent != nil {
		c.options.OnEvent(e)
	}
	if c.options.Log == nil {
		return
	}
	level := slog.LevelInfo
	if e.Kind == NoPrimary || e.Kind == NoReplicas || e.Kind == Lost {
		level = slog.LevelWarn
	}
	c.options.Log.Log(context.Background(), level, "database "+string(e.Kind), "from", e.From, "to", e.To, "closed", e.Closed,
		"took", e.Took, "err", e.Err)
}
