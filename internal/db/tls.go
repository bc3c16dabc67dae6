package db

import (
	"context"
	"crypto/x509"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ConnectivityChecker checks the connections between the local server and the other nodes.
type ConnectivityChecker interface {
	// Certificates returns the certificate chain that the server presents, or nil if it does not
	// offer TLS.
	Certificates(ctx context.Context) ([]*x509.Certificate, error)
	// TLSFiles returns the server's own CA, certificate and key files.
	TLSFiles(ctx context.Context) (cluster.ChannelTLS, error)
	// CheckSourceLogin logs in to source with the settings that a replication channel would use. It
	// returns an error unless the account is allowed to replicate.
	CheckSourceLogin(ctx context.Context, source Source) error
	// FlushHostCache unblocks all hosts that the server has blocked. It does not write to the
	// binary log.
	FlushHostCache(ctx context.Context) error
}
