package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// labEnv is embedded in every component of a lab. It provides the layout and the network, and
// controls the processes on the hosts by name.
type labEnv struct {
	*Layout
	net network.Network
}

// start starts a program on a host. The output goes to a log file in that host's directory.
func (g labEnv) start(host, name, log string, args []string, env ...string) (process.Process, error) {
	spec := process.Spec{LabDir: g.Dir, Name: name, Namespace: g.net.Namespace(host),
		Log: g.path(host, log), Args: args, Env: env, BootIDFile: g.bootIDFile(host)}
	if g.IsDemo { // a killed agent leaves its temporary files behind
		spec.Env = append(spec.Env, "TMPDIR="+g.path("tmp"))
	}
	if g.Isolation == Loopback { // in the machine's own network, an agent must be unable to change the firewall
		spec.Namespace, spec.Unprivileged = "", true
	}
	return process.Start(spec)
}

// StartOnHost starts an additional program on a host, with its output in NAME.log. Down and a power
// failure of the host kill it.
func (l *Lab) StartOnHost(host, name string, args ...string) (process.Process, error) {
	return labEnv{l.Layout, l.Network}.start(host, host+"-"+name, name+".log", args)
}

var errNotRunning = errors.New("not running")

// runningProcess returns the named process, or an error if it is not running.
func (g labEnv) runningProcess(name string) (process.Process, error) {
	p, ok := process.Lookup(g.Dir, name)
	if !ok || !p.IsAlive() {
		return p, fmt.Errorf("%s is %w", name, errNotRunning)
	}
	return p, nil
}

// signal sends a signal to the named process, which must be running.
func (g labEnv) signal(name string, sig unix.Signal) error {
	p, err := g.runningProcess(name)
	if err != nil {
		return err
	}
	return p.Signal(sig)
}

// signalSession sends a signal to the named process and to its workers. It signals the master
// process first, so that it cannot replace a killed worker. After SIGKILL it waits until all
// processes have exited.
func (g labEnv) signalSession(ctx context.Context, name string, sig unix.Signal) error {
	all, err := process.LookupSession(g.Dir, name)
	errs := []error{err}
	for _, p := range all {
		errs = append(errs, p.Signal(sig))
	}
	if sig == unix.SIGKILL {
		for _, p := range all {
			errs = append(errs, p.Wait(ctx))
		}
	}
	return errors.Join(errs...)
}

// stop terminates the named process if it is running, and kills it after gracePeriod.
func (g labEnv) stop(ctx context.Context, name string, gracePeriod time.Duration) error {
	p, _ := process.Lookup(g.Dir, name)
	if err := p.Stop(ctx, gracePeriod); err != nil {
		return fmt.Errorf("stop %s: %w", name, err)
	}
	return nil
}

// kill kills the named process if it is running.
func (g labEnv) kill(ctx context.Context, name string) error {
	p, _ := process.Lookup(g.Dir, name)
	return p.Kill(ctx)
}
