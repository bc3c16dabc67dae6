package db

import (
	"context"
	"crypto/x509"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Connectivity checks the connections between this host's server and the other nodes.
type Connectivity interface {
	// Certificates returns the chain that the server presents; none if it offers no TLS.
	Certificates(ctx context.Context) ([]*x509.Certificate, error)
	// TLSFiles returns the server's own CA, certificate and key files.
	TLSFiles(ctx context.Context) (cluster.ChannelTLS, error)
	// TrySource logs in to a source as a channel with these settings would, and returns an
	// error unless the account may replicate.
	TrySource(ctx context.Context, source Source) error
	// FlushHostCache unblocks all hosts that the server blocks. It writes no binary log.
	FlushHostCache(ctx context.Context) error
}
