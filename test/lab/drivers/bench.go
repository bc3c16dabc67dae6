// Package drivers answers how long programs are away when the primary changes: real drivers
// and pools in their own languages write in a lab, on every way in, with their defaults and with
// the settings that Baton advises.
//
// The harness knows nothing of a language: it tells a program which clients to be, and reads
// what it prints of every write.
package drivers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/test/lab"
)

// Options say what is measured. Empty lists mean everything.
type Options struct {
	Only      []string // words in the names of drivers
	Ways      []string
	Settings  []string
	Faults    []string
	Runs      int
	Limit     time.Duration // no fault is begun after that time; 0: no limit
	Flavor    string
	Profile   string
	Binary    string // the baton that moves the primary
	Installed string // the directory that scripts/install-drivers.sh has filled
}

// A Bench is one lab, in which one group of clients after the other lives through all faults.
type Bench struct {
	Options
	lab      *lab.Lab
	groups   []*group
	started  int // clients so far
	progress io.Writer
}

// A group are clients that run at the same time: those on one way in. All of them at once
// would keep two cores so busy that nothing else would be measured.
type group struct {
	slots    []*slot
	programs []*program
	spans    []faultSpan
}

// faultSpan is one fault of one run.
type faultSpan struct {
	Span
	fault string
}

// The settings that clients have.
const (
	ByDefault = "default"
	Advised   = "advised"
)

// Times of one fault.
const (
	startLimit = 2 * time.Minute // until a client writes for the first time
	Cap        = time.Minute     // nobody is waited for longer after a fault
	after      = 2 * time.Second // the clients go on for so long before the fault is mended
	mended     = 5 * time.Second // who does not write so long after all is well is started anew
	moveLimit  = time.Minute
)

// table is where clients write. It lets a row in twice, so that this is seen.
const table = "app.driver_writes"

// Run builds a lab, measures, and takes it away. What was measured before something went wrong
// is returned with the error.
func Run(ctx context.Context, o Options, progress io.Writer) (r Result, err error) {
	b := &Bench{Options: o, progress: progress}
	slots, err := b.slots()
	if err != nil {
		return r, err
	}
	faults, err := faultsOf(o.Faults)
	if err != nil {
		return r, err
	}

	options := lab.Options{Name: "drivers", Binary: o.Binary, Profile: o.Profile, Flavor: o.Flavor, Servers: 3,
		Rewind: true, Settings: []string{"max_connections=2000"}}
	options.Endpoints = []string{"zone"} // its host has the clients' resolver
	if err := lab.CheckRequirements(options); err != nil {
		return r, err
	}
	var there []*slot
	for _, s := range slots {
		if s.way.endpoint != "" && !slices.Contains(options.Endpoints, s.way.endpoint) {
			with := options
			with.Endpoints = append(options.Endpoints[:len(options.Endpoints):len(options.Endpoints)], s.way.endpoint)
			if err := lab.CheckRequirements(with); err != nil {
				r.Missing = append(r.Missing, Missing{s.driver.Name, s.way.Name, s.settings, err.Error()})
				continue
			}
			options = with
		}
		there = append(there, s)
	}
	b.groups = groupsOf(there)

	err = lab.WithLab(ctx, options, progress, func(l *lab.Lab) error {
		b.lab = l
		r.Machine = lab.LocalMachine()
		measured := b.measure(ctx, faults)
		var counted error
		r, counted = b.result(ctx, r)
		return errors.Join(measured, counted)
	})
	return r, err
}

// groupsOf has a group for each way in, but the connector's few clients go with the first.
func groupsOf(slots []*slot) (all []*group) {
	of := map[string]*group{}
	for _, s := range slots {
		g := of[s.way.Name]
		if s.way.own && len(all) > 0 {
			g = all[0]
		}
		if g == nil {
			g = new(group)
			all = append(all, g)
		}
		of[s.way.Name] = g
		g.slots = append(g.slots, s)
	}
	return all
}

// slots are all clients that are wanted.
func (b *Bench) slots() ([]*slot, error) {
	drivers, err := Only(b.Only)
	if err != nil {
		return nil, err
	}
	ways, err := WaysOf(b.Ways)
	if err != nil {
		return nil, err
	}
	settings := []string{ByDefault, Advised}
	if len(b.Settings) > 0 {
		settings = b.Settings
	}
	for _, s := range settings {
		if s != ByDefault && s != Advised {
			return nil, fmt.Errorf("there are no settings %q; use %s or %s", s, ByDefault, Advised)
		}
	}

	var all []*slot
	for _, d := range drivers {
		for _, w := range ways {
			for _, s := range settings {
				if d.takes(w) && (s == ByDefault || d.Advise != nil) {
					all = append(all, &slot{driver: d, way: w, settings: s})
				}
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.New("none of these drivers is measured on these ways in")
	}
	return all, nil
}

// Faults are the names of what is done to the primary if nothing else is asked for.
var Faults = []string{"switchover", "crash", "freeze", "power"}

func faultsOf(names []string) ([]lab.Fault, error) {
	if len(names) == 0 {
		names = Faults
	}
	var all []lab.Fault
	for _, name := range names {
		f, err := lab.FaultByName(name)
		if err != nil {
			return nil, err
		}
		if !f.MovesPrimary {
			return nil, fmt.Errorf("%s does not change the primary", name)
		}
		all = append(all, f)
	}
	return all, nil
}

// measure has one group after the other live through everything.
func (b *Bench) measure(ctx context.Context, faults []lab.Fault) error {
	if err := b.createTable(ctx); err != nil {
		return err
	}
	began := time.Now()
	for _, g := range b.groups {
		if err := b.prepare(ctx, g); err != nil {
			return err
		}
		for run := range b.Runs {
			if len(g.programs) == 0 {
				break
			}
			for _, f := range faults {
				if b.Limit > 0 && time.Since(began) > b.Limit {
					fmt.Fprintf(b.progress, "%s are over: no more faults\n", b.Limit)
					return nil
				}
				if err := b.once(ctx, g, f); err != nil {
					return fmt.Errorf("%s, run %d of %d: %w", f.Name, run+1, b.Runs, err)
				}
			}
		}
		if err := g.end(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) createTable(ctx context.Context) error {
	primary, err := b.lab.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	return b.lab.Servers.Exec(ctx, primary, "CREATE TABLE "+table+" (id BIGINT AUTO_INCREMENT PRIMARY KEY, "+
		"client INT NOT NULL, worker INT NOT NULL, n INT NOT NULL, KEY (client, worker, n)) ENGINE=InnoDB")
}

// prepare has every client of a group write for the first time. Those that do not are left out,
// by name.
func (b *Bench) prepare(ctx context.Context, g *group) error {
	if err := b.plan(ctx, g); err != nil {
		return err
	}
	fmt.Fprintf(b.progress, "%s: %d clients in %d processes\n", g.slots[0].way.Title, len(g.slots), len(g.programs))
	for _, p := range g.programs {
		if err := b.start(p); err != nil {
			return err
		}
	}
	quiet, err := g.wait(ctx, 0, startLimit, "")
	if err != nil {
		return err
	}
	for _, s := range quiet {
		s.gone = s.program.lastError(s)
		fmt.Fprintf(b.progress, "left out: %s: %s\n", s, s.gone)
	}
	return nil
}

// plan says which process is which clients.
func (b *Bench) plan(ctx context.Context, g *group) error {
	sysctls := map[string]string{}
	together := map[string]*program{}
	for _, s := range g.slots {
		if _, err := os.Stat(filepath.Join(b.Installed, "bin", s.driver.Language)); err != nil {
			s.gone = "not installed"
			fmt.Fprintf(b.progress, "left out: %s is not installed\n", s)
			continue
		}
		if err := b.describe(s, sysctls); err != nil {
			return err
		}

		// A JVM takes long to start and is made for many threads. Settings of the kernel hold
		// for a host: so each kind of settings has its own.
		host := "cl"
		if s.settings == Advised {
			host = "cl2"
		}
		p := together[s.driver.Language+host]
		if p == nil || s.driver.Language != "java" {
			p = &program{language: s.driver.Language, host: host}
			together[s.driver.Language+host] = p
			g.programs = append(g.programs, p)
		}
		p.slots, s.program = append(p.slots, s), p
	}

	for _, key := range slices.Sorted(maps.Keys(sysctls)) {
		if err := b.lab.Network.Sysctl(ctx, "cl2", key+"="+sysctls[key]); err != nil {
			return err
		}
	}
	return nil
}

// once is one fault: break, wait until all clients write again, mend, and wait until all is as
// before.
func (b *Bench) once(ctx context.Context, g *group, f lab.Fault) error {
	if err := b.lab.WaitSteady(ctx); err != nil {
		return err
	}
	old, err := b.lab.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	if err := b.lab.Endpoints.WaitForTarget(ctx, b.lab.Endpoints.All(), old); err != nil {
		return err
	}
	if err := b.revive(ctx, g); err != nil {
		return err
	}

	span := faultSpan{fault: f.Name, Span: Span{From: now()}}
	if err := b.lab.Faults.Inject(ctx, f, old); err != nil {
		return err
	}
	moving, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	if err := lab.WaitUntil(moving, "another server takes writes", func(ctx context.Context) error {
		return b.movedFrom(ctx, old)
	}); err != nil {
		return err
	}
	quiet, err := g.wait(ctx, now(), Cap-(now()-span.From), f.Name)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.progress, "%s at %s: %d clients do not write after %.1f s\n", f.Name, old, len(quiet),
		(now() - span.From).Seconds())
	for _, s := range quiet {
		s.stuck = append(s.stuck, f.Name)
	}

	pause := time.NewTimer(after)
	defer pause.Stop()
	select {
	case <-pause.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	span.Until = now()
	g.spans = append(g.spans, span)
	_, err = b.lab.Faults.Heal(ctx)
	return err
}

// movedFrom reports whether another server takes writes. The old one is not asked: it may hang.
func (b *Bench) movedFrom(ctx context.Context, old string) error {
	for _, n := range b.lab.DataNodes() {
		if n == old {
			continue
		}
		readOnly, err := b.lab.Servers.QueryValue(ctx, n, "SELECT @@read_only")
		if err != nil {
			return err
		}
		if !sqlbase.IsReadOnly(readOnly) {
			return nil
		}
	}
	return errors.New("all others are read-only")
}

// revive starts programs anew of which some clients do not write though all is well again.
func (b *Bench) revive(ctx context.Context, g *group) error {
	quiet, err := g.wait(ctx, now(), mended, "")
	if err != nil || len(quiet) == 0 {
		return err
	}
	var stuck []*program
	for _, s := range quiet {
		if !slices.Contains(stuck, s.program) {
			stuck = append(stuck, s.program)
		}
	}
	fmt.Fprintf(b.progress, "started anew: %d of %d processes, for %d clients such as %s\n", len(stuck), len(g.programs),
		len(quiet), quiet[0])
	for _, p := range stuck {
		if err := errors.Join(p.process.Kill(ctx), p.journal.read()); err != nil {
			return err
		}
		if err := b.start(p); err != nil {
			return err
		}
	}

	quiet, err = g.wait(ctx, now(), startLimit, "")
	if err == nil && len(quiet) > 0 {
		err = fmt.Errorf("%s does not write any more: %s", quiet[0], quiet[0].program.lastError(quiet[0]))
	}
	return err
}
