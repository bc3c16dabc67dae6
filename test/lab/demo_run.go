package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/baton-db/baton/internal/config"
)

// demoKind selects what a demo shows.
type demoKind int

const (
	databaseDemo demoKind = iota
	sitesDemo
	haproxyDemo
)

// A demo describes one run of `baton lab demo`. It is passed as JSON into a user namespace.
type demo struct {
	Kind    demoKind
	Options Options
	Verbose bool
}

var errDemoInterrupted = errors.New("the demo was interrupted, and its cluster was removed")

// run chooses the isolation mode and the directory, and runs the demo.
func (d demo) run(ctx context.Context, out io.Writer) (err error) {
	givenDir, givenProfile := d.Options.Dir, d.Options.Profile
	if d.Options, err = d.Options.withDefaults(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	o := &d.Options
	for _, dir := range OwnDirs(Options{Name: o.Name, Dir: givenDir}) {
		if err := removeKilledDemo(ctx, dir, out); err != nil {
			return err
		}
	}
	if o.Isolation, err = d.chooseIsolation(ctx, d.progress(out)); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	o.IsDemo = true
	if givenProfile == "" && o.Isolation.isUnprivileged() {
		// Without real-time priority, a busy machine can delay an agent for longer than a short lease.
		o.Profile = string(config.BalancedProfile)
	}
	if givenDir == "" {
		o.Dir = defaultDemoDir(*o)
	}
	if err := checkDemoSpace(*o); err != nil {
		return err
	}

	fmt.Fprintln(out, "Mode:", isolationSummaries[o.Isolation])
	if o.Isolation == UserNamespace {
		return userNamespaceTask{Demo: d}.start(ctx, out)
	}
	return d.runHere(ctx, out)
}

// runHere runs the demo in this process.
func (d demo) runHere(ctx context.Context, out io.Writer) error {
	switch d.Kind {
	case haproxyDemo:
		return d.runInHAProxyLab(ctx, out)
	case sitesDemo:
		return d.runInLab(ctx, out, func(l *Lab) error { return l.RunSitesDemo(ctx, d.Verbose, out) })
	}
	return d.runInLab(ctx, out, func(l *Lab) error { return l.runDemo(ctx, d.Verbose, out) })
}

// progress returns the writer for the messages that only a verbose demo shows.
func (d demo) progress(out io.Writer) io.Writer {
	if d.Verbose {
		return out
	}
	return io.Discard
}
