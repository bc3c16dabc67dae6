package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab/process"
)

// requirement is a program or file that must be installed.
type requirement struct {
	file string   // program name or absolute path
	dirs []string // directories to search in addition to PATH
	// serverFlavor, if set, adds the directory of that flavor's server binary to the search.
	serverFlavor  string
	debianPackage string // Debian package that provides the file
}

// find returns the path of the required program or file.
func (n requirement) find() (string, error) {
	if filepath.IsAbs(n.file) {
		_, err := os.Stat(n.file)
		return n.file, err
	}
	path, err := exec.LookPath(n.file)
	dirs := append(sbinDirs[:], n.dirs...)
	if err != nil && n.serverFlavor != "" {
		if server, _, none := serverbin.Find(n.serverFlavor); none == nil {
			dirs = append(dirs, filepath.Dir(server))
		}
	}

	for _, dir := range dirs {
		if err != nil {
			path, err = exec.LookPath(filepath.Join(dir, n.file))
		}
	}
	return path, err
}

// sbinDirs lists the system program directories that are not on every user's PATH.
var sbinDirs = [...]string{"/usr/sbin", "/sbin"}

// missingRequirements returns an error for each program or file that the endpoint needs and that is
// not installed.
func (r Endpoint) missingRequirements() []error {
	var lacks []error
	for _, n := range r.requirements {
		if _, err := n.find(); err != nil {
			lacks = append(lacks, fmt.Errorf("endpoint %s needs %s: install the package %s", r.Name, n.file, n.debianPackage))
		}
	}
	return lacks
}

// programPath returns the path of a program that the endpoint requires. The lab checked that it
// exists when the lab was created.
func (r Endpoint) programPath(name string) string {
	for _, n := range r.requirements {
		if n.file == name {
			if path, err := n.find(); err == nil {
				return path
			}
		}
	}
	return name
}

// daemon is a program that runs on a host for an endpoint.
type daemon struct {
	name  string // unique on the host
	host  string
	args  []string
	files map[string]string // file contents by path, written before the daemon starts
	// prepare performs any other setup before the daemon starts. It may be nil.
	prepare func(ctx context.Context) error
	// ready is polled until it returns nil. If the field is nil, the daemon is ready immediately.
	ready func(ctx context.Context) error
}

// processName returns the name under which the lab records the daemon's process.
func (d daemon) processName() string { return d.host + "-" + d.name }

// startOnHost starts all endpoint daemons on a host, or on all hosts if host is empty.
func (e *Endpoints) startOnHost(ctx context.Context, host string) error {
	var g errgroup.Group
	for _, r := range e.All() {
		g.Go(func() error {
			return e.forEachDaemon(r, func(d daemon) error {
				if host != "" && d.host != host {
					return nil
				}
				return e.startDaemon(ctx, d)
			})
		})
	}
	return g.Wait()
}

// Start starts the endpoint's daemons that are not already running.
func (e *Endpoints) Start(ctx context.Context, r Endpoint) error {
	return e.forEachDaemon(r, func(d daemon) error { return e.startDaemon(ctx, d) })
}

// Restart stops and starts the endpoint's daemons, as a service manager would.
func (e *Endpoints) Restart(ctx context.Context, r Endpoint) error {
	const gracePeriod = 20 * time.Second // time to exit before the daemon is killed
	return e.forEachDaemon(r, func(d daemon) error {
		if err := e.stop(ctx, d.processName(), gracePeriod); err != nil {
			return err
		}
		return e.startDaemon(ctx, d)
	})
}

// forEachDaemon calls do for each daemon of the endpoint in order. It holds the daemon's lock, so a
// concurrent restart by an agent waits.
func (e *Endpoints) forEachDaemon(r Endpoint, do func(daemon) error) error {
	for _, d := range r.daemons() {
		if err := e.withLock(d.processName(), func() error { return do(d) }); err != nil {
			return fmt.Errorf("endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// startDaemon starts the daemon unless it is already running, and waits until it is ready.
func (e *Endpoints) startDaemon(ctx context.Context, d daemon) error {
	if _, err := e.runningProcess(d.processName()); err == nil {
		return nil
	}
	for path, text := range d.files {
		if err := writeFile(path, []byte(text), 0o600); err != nil {
			return err
		}
	}

	if d.prepare != nil {
		if err := d.prepare(ctx); err != nil {
			return err
		}
	}

	p, err := e.start(d.host, d.processName(), d.name+".log", d.args)
	if err != nil || d.ready == nil {
		return err
	}
	return WaitProcessReady(ctx, p, d.processName()+" responds", e.path(d.host, d.name+".log"), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		return d.ready(ctx)
	})
}

// Process returns the endpoint's process that the agents communicate with.
func (e *Endpoints) Process(r Endpoint) (process.Process, error) {
	if len(r.daemons()) == 0 {
		return process.Process{}, fmt.Errorf("endpoint %s has no daemon", r.Name)
	}
	return e.runningProcess(r.daemons()[0].processName())
}

// copyToHostDir copies a program to a host's directory. Debian's AppArmor profiles restrict some
// name servers to their standard directories, and these profiles match on the path of the program.
func (e *Endpoints) copyToHostDir(ctx context.Context, host, program string) error {
	return process.Run(ctx, "cp", "--remove-destination", program, e.path(host))
}
