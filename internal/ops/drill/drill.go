// Package drill answers what an outage does to somebody's own application: it breaks one
// thing in a cluster that is there for it, watches the application's way to the database
// and its health page meanwhile, mends what it broke, and reports.
//
// It decides nothing about the cluster, and breaks only what is on its own host. The rule
// that must not be broken: a process of its own, which outlives everything that can happen
// to the command, is what breaks, so that it also mends (see mender).
package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Options say what to break, and through what the application looks at the database.
type Options struct {
	Config  *config.Config // of this host
	Daemon  *api.Client    // of this host
	Cluster string         // as the person calls it
	Fault   string         // one of Faults
	Lasts   time.Duration  // how long something is broken that does not mend by itself

	Address  string // host:port, of whatever the application connects to; empty: it is not watched
	User     string
	Password config.Secret
	CA       string // file of the authority that must have signed the certificate at Address; empty: unverified
	Write    string // the application's own statement; empty: whether the server takes writes
	Health   string // URL; empty: none

	// Sure is told what will happen. What it returns ends the drill before anything does.
	Sure func(what string) error
	// Say tells a person how far it has come.
	Say func(string)
}

// Times of a drill.
const (
	warmUp    = 2 * time.Second  // all has to be well for so long before anything is broken
	quiet     = 2 * time.Second  // and so long afterwards, until it is over
	recovery  = 3 * time.Minute  // how long it is waited for that, at most
	forAll    = 15 * time.Second // how long the last clients are waited for, once the rest is well
	lookAgain = 250 * time.Millisecond
)

// drill is one that is under way.
type drill struct {
	Options
	fault  Fault
	began  time.Time
	before api.Status
	way    *way     // nil: there is none to watch
	probes []*probe // what is watched
	looks  looks
	report *Report
}

// Run does a drill. If something was broken there is a report, whatever the error is.
func Run(ctx context.Context, o Options) (*Report, error) {
	f, err := faultOf(o.Fault)
	if err != nil {
		return nil, err
	}
	d := &drill{Options: o, fault: f, began: time.Now()}
	expected, err := d.guard(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.open(ctx); err != nil {
		return nil, err
	}
	defer d.close()
	if err := o.Sure(d.announce(expected)); err != nil {
		return nil, err
	}
	return d.run(ctx, expected)
}

// open gets to where the application gets to, and fails if it cannot.
func (d *drill) open(ctx context.Context) error {
	if d.Address != "" {
		w, err := openWay(ctx, d.Options)
		if err != nil {
			return wrong("the way to the database does not work, and nothing was broken: %w", err)
		}
		d.way = w
		d.probes = append(d.probes, newProbe("the database, over "+d.Address, w.ask, databasePace))
	}
	if d.Health != "" {
		p := page{url: d.Health, client: &http.Client{}}
		if err := once(ctx, p.ask); err != nil {
			return errors.Join(wrong("the application's health page is not well, and nothing was broken: %w", err), d.close())
		}
		d.probes = append(d.probes, newProbe("the application, "+d.Health, p.ask, pagePace))
	}
	return nil
}

func (d *drill) close() error {
	if d.way == nil {
		return nil
	}
	return d.way.pool.Close()
}

func (d *drill) run(ctx context.Context, expected string) (*Report, error) {
	watching, stop := context.WithCancel(ctx)
	defer stop()
	d.looks.take(watching, d) // before the probes connect
	for _, p := range d.probes {
		p.start(watching)
	}
	clients := make(chan struct{})
	go func() { defer close(clients); d.looks.run(watching, d) }()
	if err := wait(ctx, warmUp); err != nil {
		return nil, err
	}
	for _, p := range d.probes {
		if n, why := p.failures(); n > 0 {
			return nil, wrong("%s failed %d times while all was well, and nothing was broken: %s", p.name, n, why)
		}
	}

	d.report = &Report{Schema: Schema, Cluster: d.Cluster, Fault: d.fault.Name, What: d.fault.did(d.before.Primary),
		At: time.Now().UTC().Format(time.RFC3339), Expected: expected, From: d.before.Primary}
	broken := time.Now()
	d.Say(d.report.What)
	err := d.fault.hit(ctx, d)
	switch {
	case err == nil:
		d.Say("it is over, and the cluster is waited for")
		err = d.recovered(ctx, broken)
	case errors.Is(err, context.Canceled) && d.fault.kind != "":
		d.Say("you have ended it, and what was broken is mended")
	}

	stop()
	<-clients
	for _, p := range d.probes {
		p.running.Wait()
	}
	d.conclude(broken)
	return d.report, err
}

// recovered waits until everything is as before. That something is not is no error but a
// part of the report.
func (d *drill) recovered(ctx context.Context, broken time.Time) error {
	limit := time.Now().Add(recovery)
	var well time.Time // since when all but some clients are
	for {
		st, err := d.Daemon.Status(ctx)
		left := ""
		switch {
		case err != nil:
			left = "the daemon of this host does not answer: " + err.Error()
		case !st.IsSettled():
			left = "the cluster is not as before (" + unsettled(st) + "): see `baton status`"
		}
		for _, p := range d.probes {
			if left == "" && !p.well(quiet) {
				left = p.name + " does not work again"
			}
		}

		switch now := time.Now(); {
		case left != "" && now.After(limit):
			d.report.Problems = append(d.report.Problems, left)
			return nil
		case left != "":
			well = time.Time{}
		case well.IsZero():
			well = now
		case d.looks.allBack(broken) || now.Sub(well) > forAll:
			return nil
		}
		if err := wait(ctx, lookAgain); err != nil {
			return err
		}
	}
}

// unsettled names the nodes that are not where they belong.
func unsettled(st api.Status) string {
	text := st.Headline()
	for _, n := range st.Nodes {
		follows := n.Part == api.RoleReplica && n.Receiving
		if !follows && n.Part != api.RolePrimary && n.Part != api.RoleWitness {
			text += fmt.Sprintf(", %s is %s", n.Name, n.Part)
		}
	}
	return text
}

// conclude fills in what was seen. It is done even if a person has had enough.
func (d *drill) conclude(broken time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r := d.report
	r.Took = timeline.Millis(time.Since(broken))
	for _, p := range d.probes {
		r.Watched = append(r.Watched, p.measured(broken))
	}
	r.Clients, r.ClientsWhy = d.looks.clients(broken)

	st, err := d.Daemon.Status(ctx)
	if err != nil {
		r.Problems = append(r.Problems, "what Baton did is not known: "+err.Error())
		return
	}
	r.To = st.Primary
	past, err := d.Daemon.History(ctx)
	for _, s := range past {
		if s.First > d.before.Epoch {
			r.Switches = append(r.Switches, s)
		}
	}
	budget, noBudget := d.Daemon.OutageEstimate(ctx)
	if err := errors.Join(err, noBudget); err != nil {
		r.Problems = append(r.Problems, "not all is known of what Baton did: "+err.Error())
	}
	r.Advice = advice(r, budget)
}

func wait(ctx context.Context, long time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(long):
		return nil
	}
}

// wrong is the error of what a person has to mend first, refused that of a cluster which is
// not to be broken now. Neither has changed anything.
func wrong(format string, args ...any) error {
	return &api.Error{Status: http.StatusBadRequest, Message: fmt.Errorf(format, args...).Error()}
}

func refused(mend, format string, args ...any) error {
	return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf(format, args...), Hint: mend}
}

// primaryHere reports whether this host has the role.
func (d *drill) primaryHere() bool { return d.before.Primary == cluster.NodeName(d.Config.Node) }
