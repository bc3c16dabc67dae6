package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// watchCertificates raises a condition before a certificate expires. It runs until ctx is
// cancelled.
func (a *Agent) watchCertificates(ctx context.Context) {
	clock.RunEvery(ctx, time.Minute, func() {
		end := a.Config.CertificateExpiryWarning(a.Wall())
		a.postEvent(func(l *loop) { l.Conditions.Set(cluster.CertificateExpiring, end) })
	})
}
