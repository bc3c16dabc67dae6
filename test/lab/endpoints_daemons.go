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

// need is something that has to be installed.
type need struct {
	file string   // a program's name, or an absolute path
	dirs []string // where else a program may be
	// beside is the flavor of the server beside which a program may be; empty: none.
	beside string
	pack   string // Debian's package
}

// find is where the thing is.
func (n need) find() (string, error) {
	if filepath.IsAbs(n.file) {
		_, err := os.Stat(n.file)
		return n.file, err
	}
	path, err := exec.LookPath(n.file)
	dirs := append(administrators[:], n.dirs...)
	if err != nil && n.beside != "" {
		if server, _, none := serverbin.Find(n.beside); none == nil {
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

// administrators' are the directories that are not on everybody's PATH.
var administrators = [...]string{"/usr/sbin", "/sbin"}

// lacks is what this machine lacks for it.
func (r Endpoint) lacks() []error {
	var lacks []error
	for _, n := range r.needs {
		if _, err := n.find(); err != nil {
			lacks = append(lacks, fmt.Errorf("the endpoint %s needs %s: install the package %s", r.Name, n.file, n.pack))
		}
	}
	return lacks
}

// program is where a program of an endpoint's needs is; it was looked for when the lab was built.
func (r Endpoint) program(name string) string {
	for _, n := range r.needs {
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
	name  string // of one on that host
	host  string
	args  []string
	files map[string]string // what it reads, written before it starts: texts by path
	// prepare does what else has to be done before; nil: nothing.
	prepare func(ctx context.Context) error
	// ready is asked again and again until it finds nothing wrong; nil: it is, at once.
	ready func(ctx context.Context) error
}

// recorded is the name under which the process is kept.
func (d daemon) recorded() string { return d.host + "-" + d.name }

// startOn starts everything that runs for endpoints on a host, or if it is empty on all.
func (e *Endpoints) startOn(ctx context.Context, host string) error {
	var g errgroup.Group
	for _, r := range e.All() {
		g.Go(func() error {
			return e.each(r, func(d daemon) error {
				if host != "" && d.host != host {
					return nil
				}
				return e.launch(ctx, d)
			})
		})
	}
	return g.Wait()
}

// Start starts what runs for an endpoint, and does not.
func (e *Endpoints) Start(ctx context.Context, r Endpoint) error {
	return e.each(r, func(d daemon) error { return e.launch(ctx, d) })
}

// Restart ends what runs for an endpoint and starts it again, as a service manager would.
func (e *Endpoints) Restart(ctx context.Context, r Endpoint) error {
	const patience = 20 * time.Second // to end, before it is killed
	return e.each(r, func(d daemon) error {
		if err := e.stop(ctx, d.recorded(), patience); err != nil {
			return err
		}
		return e.launch(ctx, d)
	})
}

// each does something with what runs for an endpoint, one after the other. An agent may be
// having it restarted meanwhile, and waits.
func (e *Endpoints) each(r Endpoint, do func(daemon) error) error {
	for _, d := range r.daemons() {
		if err := e.locked(d.recorded(), func() error { return do(d) }); err != nil {
			return fmt.Errorf("the endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// launch starts it unless it runs, and waits until it answers.
func (e *Endpoints) launch(ctx context.Context, d daemon) error {
	if _, err := e.running(d.recorded()); err == nil {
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

	p, err := e.start(d.host, d.recorded(), d.name+".log", d.args)
	if err != nil || d.ready == nil {
		return err
	}
	return Await(ctx, p, d.recorded()+" answers", e.path(d.host, d.name+".log"), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, askLimit)
		defer cancel()
		return d.ready(ctx)
	})
}

// Process is the process that the agents speak with.
func (e *Endpoints) Process(r Endpoint) (process.Process, error) {
	if len(r.daemons()) == 0 {
		return process.Process{}, fmt.Errorf("nothing runs for the endpoint %s", r.Name)
	}
	return e.running(r.daemons()[0].recorded())
}

// unconfined copies a program to a host's directory: Debian confines some
// name servers to their own directories (AppArmor), by the path of the program.
func (e *Endpoints) unconfined(ctx context.Context, host, program string) error {
	return process.Run(ctx, "cp", "--remove-destination", program, e.path(host))
}
