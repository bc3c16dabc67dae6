package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab/process"
)

// How long things may take on a slow and busy machine.
const (
	upLimit     = 3 * time.Minute
	steadyLimit = 2 * time.Minute
	downLimit   = time.Minute
)

// Up builds a lab and waits until clients could write. What it does is told to
// progress. If it does not get there, nothing is left of it but the logs, in
// a directory that the error names.
func Up(ctx context.Context, o Options, progress io.Writer) (*Lab, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	if err := Check(o); err != nil {
		return nil, err
	}
	if o.Program, _, err = serverbin.Find(o.Flavor); err != nil {
		return nil, err
	}
	if _, err := os.Stat(o.Dir); err == nil {
		return nil, fmt.Errorf("%s is there already: a lab of that name is up, or was left behind; `baton lab down --name %s` takes it away", o.Dir, o.Name)
	}
	l := assemble(&Layout{Options: o, Secrets: newSecrets()})
	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return nil, fmt.Errorf("make the lab's directory: %w", err)
	}
	if err := l.save(); err != nil { // from here on Down finds it
		return nil, err
	}
	short, cancel := context.WithTimeout(ctx, upLimit)
	defer cancel()
	if err := l.build(short, progress); err != nil {
		return nil, errors.Join(l.withLogs(err), l.Down(ctx))
	}
	return l, nil
}

func (l *Lab) build(ctx context.Context, progress io.Writer) error {
	say := func(format string, args ...any) { fmt.Fprintf(progress, format+"\n", args...) }
	say("hosts: network namespaces %s*", l.Network.Prefix)
	if err := l.buildNetwork(ctx); err != nil {
		return err
	}
	say("servers: %s on %s", l.words().called, strings.Join(l.DataNodes(), ", "))
	if err := l.buildServers(ctx); err != nil {
		return err
	}
	if l.Manager == ByKeepalived {
		say("keepalived on %v", l.DataNodes())
		return l.buildKeepalived(ctx)
	}
	if l.Adopt || l.Observe || l.Manager == ByNobody {
		say("replication by hand")
		if err := l.Replication.byHand(ctx); err != nil {
			return err
		}
	}

	if l.Manager == ByNobody {
		return l.Virtual.give(ctx, l.DataNodes()[0])
	}
	say("agents: %s run on %s", l.Binary, strings.Join(l.Nodes(), ", "))
	if err := l.Agents.build(ctx); err != nil {
		return err
	}
	if len(l.Options.Endpoints) > 0 {
		say("endpoints: %s", strings.Join(l.Options.Endpoints, ", "))
		if err := l.Endpoints.startOn(ctx, ""); err != nil {
			return err
		}
	}

	say("waiting until the cluster is steady")
	if err := l.WaitSteady(ctx); err != nil || len(l.Options.Endpoints) == 0 {
		return err
	}
	say("waiting until every endpoint leads to the primary")
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	return l.Endpoints.Wait(ctx, l.Endpoints.All(), primary)
}

func (l *Lab) buildNetwork(ctx context.Context) error {
	steps := []func() error{
		l.makeDirs,
		// A lab whose directory was removed by hand may have left namespaces.
		func() error { return l.Network.Remove(ctx) },
		func() error { return l.Network.Build(ctx) },
	}
	for _, h := range l.hosts() {
		steps = append(steps, func() error { return l.Power.add(ctx, h.Name) })
	}
	return InTurn(steps...)
}

func (l *Lab) buildServers(ctx context.Context) error {
	return InTurn(
		l.Servers.writeHostNames,
		l.Servers.writeCertificates,
		func() error { return l.Data.makeTemplate(ctx) },
		func() error { return l.Data.buildDisks(ctx) },
		func() error { return Each(l.DataNodes(), l.Servers.writeConfig) },
		func() error { return l.renewServers(ctx) },
	)
}

// renewServers starts all servers with the data that all start with.
func (l *Lab) renewServers(ctx context.Context) error {
	return Each(l.DataNodes(), func(n string) error {
		if err := l.Data.fresh(ctx, n); err != nil {
			return err
		}
		return l.Servers.Start(ctx, n)
	})
}

// Down ends everything that the lab has started and takes its hosts and its
// directory away. It goes on where an earlier one was interrupted, and runs to
// its end even if ctx has been cancelled.
func (l *Lab) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), downLimit)
	defer cancel()
	unlock, err := l.lock("lab")
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := os.Stat(l.path(stateFile)); err != nil {
		return fmt.Errorf("%s does not look like a lab's directory, so it stays: %w", l.Dir, err)
	}
	return InTurn(
		l.Data.thawDisks,
		func() error { return process.KillMarked(ctx, l.Dir, "") },
		func() error { return errors.Join(l.Faults.removeCgroups(ctx), l.Data.removeDisks(ctx)) },
		func() error { return l.Network.Remove(ctx) },
		l.Servers.removeHostNames,
		func() error { return os.RemoveAll(l.frrDir()) },
		func() error { return os.RemoveAll(l.Dir) },
	)
}

// With does something with a lab of its own, which is gone afterwards.
func With(ctx context.Context, o Options, progress io.Writer, do func(*Lab) error) error {
	l, err := Up(ctx, o, progress)
	if err != nil {
		return err
	}
	if err := do(l); err != nil {
		return errors.Join(l.withLogs(err), l.Down(ctx))
	}
	return l.Down(ctx)
}
