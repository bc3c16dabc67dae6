package lab

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// ground is what every part of a lab stands on: its layout, its network, and the processes on
// its hosts, each known by a name.
type ground struct {
	*Layout
	net network.Network
}

// start starts a program on a host. Its log is a file of that host.
func (g ground) start(host, name, log string, args []string, env ...string) (process.Process, error) {
	return process.Start(process.Spec{Lab: g.Dir, Name: name, Namespace: g.net.Namespace(host),
		Log: g.path(host, log), Args: args, Env: env})
}

// running is the process of that name. It is an error if it has ended.
func (g ground) running(name string) (process.Process, error) {
	p, ok := process.Recorded(g.Dir, name)
	if !ok || !p.Alive() {
		return p, fmt.Errorf("%s does not run", name)
	}
	return p, nil
}

// signal sends a signal to the process of that name, which has to run.
func (g ground) signal(name string, sig unix.Signal) error {
	p, err := g.running(name)
	if err != nil {
		return err
	}
	return p.Signal(sig)
}

// stop ends the process of that name, if it runs, and kills it when patience is over.
func (g ground) stop(ctx context.Context, name string, patience time.Duration) error {
	p, _ := process.Recorded(g.Dir, name)
	if err := p.Stop(ctx, patience); err != nil {
		return fmt.Errorf("stop %s: %w", name, err)
	}
	return nil
}

// kill ends the process of that name at once, if it runs.
func (g ground) kill(ctx context.Context, name string) error {
	p, _ := process.Recorded(g.Dir, name)
	return p.Kill(ctx)
}
