package agent

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/agent/healthcheck"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
)

// runHealthChecks runs the resource health checks until ctx is cancelled.
func runHealthChecks(ctx context.Context, a *Agent, host healthcheck.Host) {
	healthcheck.Run(ctx, healthcheck.Options{Node: a.Config.Node, Host: host, Log: a.Log,
		Config: func() (config.Health, map[string]config.Secret) {
			active := a.activeConfig()
			return active.config.Health, active.passwords.Prometheus
		},
		Report: func(breaches []cluster.CheckBreach, unknown string) {
			a.postEvent(func(l *mainLoop) { l.CheckBreaches, l.UnknownChecks = breaches, unknown })
		}})
}

// databaseMeasurements gives the health checks access to the measurements of a database server. It
// implements healthcheck.Host.
type databaseMeasurements struct {
	host *databaseHost
	self cluster.NodeName
}

func (h databaseMeasurements) IsPrimary() bool         { return h.host.isPrimary(h.self) }
func (h databaseMeasurements) Disk() *detect.DiskState { return h.host.disk.Load() }

func (h databaseMeasurements) LastWriteDuration() time.Duration {
	return time.Duration(h.host.lastWriteDuration.Load())
}

func (h databaseMeasurements) ServerLoad(ctx context.Context) (db.LoadCounters, error) {
	return h.host.database.LoadCounters(ctx)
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
