// Package nginx implements an endpoint that routes the local nginx to the primary. It writes an
// upstream block to a file and reloads nginx. The main nginx configuration includes that file in
// its stream or http block.
//
// The package changes no other nginx file, and never starts or stops nginx. Observe reports a
// target only if the running nginx appears to have loaded the file. That is the case if all workers
// that accept connections started after the file was written. If nginx rejects the new file, the
// previous file is restored.
package nginx

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/proxy/reload"
	"github.com/baton-db/baton/internal/endpoint/template"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/runcmd"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// Options configures an Endpoint.
type Options struct {
	File          string // the file that nginx includes
	Upstream      string
	Parameters    ServerParameters
	Port          int      // upstream port; 0 for the port of each node's server
	PIDFile       string   // PID file of nginx
	CheckCommand  []string // the command that validates the configuration
	ReloadCommand []string // reload command; if empty, SIGHUP is sent to the process in PIDFile
	// ProbeAddress is where nginx accepts clients for this upstream: a path, or an address and
	// port. If it is empty, the endpoint does not test whether a server is reachable through nginx.
	ProbeAddress string
	WallClock    func() time.Time // clock for timestamps in messages; the default is time.Now
	Timeout      time.Duration    // timeout of each command
	StateFile    string           // file that records which configuration was loaded last
	Cluster      string
	Servers      []tmpl.Server // the servers of all data nodes
}

// Endpoint manages one upstream of one nginx. It implements endpoint.Endpoint, endpoint.PeriodicMaintainer
// and endpoint.StatusReporter, and is not safe for concurrent use.
type Endpoint struct {
	o         Options
	file      *template.Endpoint
	probe     probeState
	writeTime reload.ConfigWriteTimeFile
	now       func() cluster.Instant // this host's clock; tests replace it
}

// Open returns an endpoint for an upstream. It writes no file and sends no signal.
func Open(name string, o Options) (*Endpoint, error) {
	if o.WallClock == nil {
		o.WallClock = time.Now
	}
	e := &Endpoint{o: o, writeTime: reload.NewConfigWriteTimeFile(o.StateFile), now: clock.Now}
	file, err := template.Open(name, template.Options{File: o.File, Text: upstreamTemplate(name, o), Mode: 0o644, UID: -1,
		GID: -1, CheckCommand: o.CheckCommand, Load: e.reloadNginx,
		Timeout: o.Timeout, StateFile: o.StateFile, Cluster: o.Cluster, Servers: upstreamServers(o)})
	if err != nil {
		return nil, err
	}
	e.file = file
	return e, nil
}

// Set implements endpoint.Endpoint.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	if e.o.Port != 0 && target.Node != "" {
		target.Port = e.o.Port
	}
	if e.writeTime.IsDamaged() { // otherwise Observe could never confirm that nginx has loaded the file
		if err := e.file.ForgetLoadedContent(); err != nil {
			return err
		}
	}
	return e.file.Set(ctx, target)
}

// Observe implements endpoint.Endpoint. It checks the file and the workers of the running nginx. It
// returns an error if nginx is not running.
func (e *Endpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	t, err := e.file.Observe(ctx)
	if err != nil || t.Node == "" {
		return t, err
	}
	since, err := e.writeTime.LoadWriteTime()
	if err != nil {
		return endpoint.Target{}, err
	}
	m, err := findMaster(e.o.PIDFile)
	if err != nil {
		return endpoint.Target{}, err
	}
	old, young, err := m.classifyWorkersByStartTime(since)
	switch {
	case err != nil:
		return endpoint.Target{}, err
	case len(old) > 0:
		return endpoint.Target{}, fmt.Errorf("nginx has not loaded %s: its workers %v are older than the file: %w",
			e.o.File, old, endpoint.ErrUnmanagedTarget)
	case young == 0:
		return endpoint.Target{}, fmt.Errorf("nginx (process %d) has no workers", m.pid)
	}
	return t, nil
}

// reloadNginx makes nginx load the current file, and waits until nginx has loaded it. It does not
// wait if isRollback is true. A stopped nginx needs no reload, because it reads the file when it
// starts.
func (e *Endpoint) reloadNginx(ctx context.Context, isRollback bool) error {
	m, err := findMaster(e.o.PIDFile)
	if errors.Is(err, reload.ErrNotRunning) {
		return e.writeTime.SaveWriteTime(0)
	}
	if err != nil {
		return err
	}
	since := reload.TicksSinceBoot()
	if err := e.writeTime.SaveWriteTime(since); err != nil {
		return err
	}

	// Wait for the next clock tick, so that new workers can be distinguished from those that
	// started just before.
	if err := reload.WaitForNextTick(ctx, since); err != nil {
		return err
	}
	if len(e.o.ReloadCommand) > 0 {
		_, err = (runcmd.Command{Args: e.o.ReloadCommand, Timeout: e.o.Timeout}).Run(ctx)
	} else {
		err = unix.Kill(m.pid, unix.SIGHUP)
	}
	if err != nil {
		return fmt.Errorf("reload nginx (process %d): %w", m.pid, err)
	}
	if isRollback {
		return nil
	}
	var old []int
	err = reload.PollUntil(ctx, func() (done bool, err error) {
		if m, err = findMaster(e.o.PIDFile); err != nil { // The reload command may have started a new nginx master process.
			return false, err
		}
		var young int
		old, young, err = m.classifyWorkersByStartTime(since)
		return young > 0 && len(old) == 0, err
	})
	if err != nil {
		return fmt.Errorf("nginx (process %d) has not loaded the new file, see its error log; old workers that still accept connections: %v: %w", m.pid, old, err)
	}
	return nil
}
