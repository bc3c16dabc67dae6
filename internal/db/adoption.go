package db

import (
	"context"

	"github.com/baton-db/baton/internal/core/cluster"
)

// AdoptionInspector is a Server that can check whether Baton may take it over.
type AdoptionInspector interface {
	// InspectIsolation compares the server's network namespace and files with the caller's.
	InspectIsolation(ctx context.Context) (cluster.Isolation, error)
	// HasUserRows reports whether any user table has a row.
	HasUserRows(ctx context.Context) (bool, error)
}

// ChannelResumer is a Session that can start the default replication channel without changing it.
type ChannelResumer interface {
	// ResumeChannel starts the receiver and the applier at their stored positions.
	ResumeChannel(ctx context.Context) error
}
