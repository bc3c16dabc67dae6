package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// watchCertificates tells people in time of certificates that expire, until ctx ends.
func (a *Agent) watchCertificates(ctx context.Context) {
	clock.Every(ctx, time.Minute, func() {
		end := a.Config.CertificatesEnd(a.Wall())
		a.post(func(l *loop) { l.Conditions.Set(cluster.CertificateExpiring, end) })
	})
}
