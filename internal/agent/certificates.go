package agent

import (
	"context"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// watchCertificates reloads the certificate files, which the operator may have replaced, and shows
// a warning before a certificate expires. It runs until ctx is cancelled.
func (a *Agent) watchCertificates(ctx context.Context) {
	clock.RunEvery(ctx, time.Minute, func() {
		a.certificates.Reload()
		a.reportCertificateExpiry()
	})
}

func (a *Agent) reportCertificateExpiry() {
	warning := a.Config.CertificateExpiryWarning(a.Wall())
	a.tryPostEvent(func(l *mainLoop) { l.Conditions.Set(cluster.CertificateExpiring, warning) })
}

// certificateManager returns the component that implements `baton certificate`, or nil if the nodes
// have no certificates.
func (a *Agent) certificateManager() server.CertificateManager {
	if !a.Config.HasPeerTLS() {
		return nil
	}
	return a.certificates
}

// storeCAFile returns the file with the CAs that the embedded etcd trusts. etcd reads the file only
// at startup, so its content must remain valid after a renewal of the CA certificate.
func (a *Agent) storeCAFile() string {
	file := filepath.Join(a.Config.StateDir(), "trusted-ca.pem")
	trusted, err := pki.ReadTrustedCAs(a.Config.TLS.CA)
	if err == nil {
		err = atomicfile.Write(file, trusted, 0o600)
	}
	if err != nil {
		a.Log.Warn("failed to save the trusted CAs: restart this agent after the next certificate renewal", "err", err)
		return a.Config.TLS.CA
	}
	return file
}
