package agent

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/agent/healthcheck"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
)

// runHealthChecks runs the resource health checks until ctx is cancelled.
func runHealthChecks(ctx context.Context, env *environment, host healthcheck.Host) {
	healthcheck.Run(ctx, healthcheck.Options{Node: env.Config.Node, Host: host, Clock: env.clock, Log: env.Log,
		Config: func() (config.Health, map[string]config.Secret) {
			active := env.activeConfig()
			return active.Config.Health, active.Passwords.Prometheus
		},
		Report: func(breaches []cluster.CheckBreach, unknown, pending string) {
			env.updateNode(func(local *node.Node) {
				local.UpdateResourceChecks(breaches, unknown)
				local.SetPendingChecks(pending)
			})
		}})
}

// serviceMeasurements implements healthcheck.Host for a service. A service has no data directory
// and no database server to measure, so only the checks of the host and the Prometheus queries have
// values.
type serviceMeasurements struct{}

func (serviceMeasurements) IsPrimary() bool                  { return false }
func (serviceMeasurements) Disk() *detect.DiskState          { return nil }
func (serviceMeasurements) LastWriteDuration() time.Duration { return 0 }

func (serviceMeasurements) ServerLoad(context.Context) (db.LoadCounters, error) {
	return db.LoadCounters{}, errors.ErrUnsupported
}
