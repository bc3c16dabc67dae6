// Package drill shows how an outage affects the operator's application. It injects one fault into a
// cluster that permits drills, monitors the application's database connection and health URL,
// reverts the fault and writes a report.
//
// It makes no decisions for the cluster and injects faults only on its own host. A separate process
// injects and reverts the fault (see RunInjector), so the fault is reverted even if the command is
// killed.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Options specifies the fault to inject and how the application reaches the database.
type Options struct {
	Config        *config.Config // configuration of this host
	Agent         *api.Client    // client for this host's agent
	Cluster       string         // cluster name as the operator entered it
	Fault         string         // the name of a fault that Faults returns
	FaultDuration time.Duration  // how long a lasting fault, such as a hang or a network block, is kept

	Address        string // host:port that the application connects to; empty disables this probe
	User           string
	Password       config.Secret
	CA             string // CA file for the certificate at Address; empty disables verification
	WriteStatement string // SQL statement that tests writes; if empty, read_only is checked instead
	WriteTable     string // database.table for numbered rows, which reveal lost writes; replaces WriteStatement
	HealthURL      string // URL of the application's health check; empty disables this probe

	// Confirm receives a description of the drill. If it returns an error, the drill ends before
	// any fault is injected.
	Confirm func(what string) error
	// Progress reports the drill's progress to the operator.
	Progress func(string)
}

// Timing of a drill.
const (
	warmUpPeriod           = 2 * time.Second  // all probes must succeed for this long before the fault
	stablePeriod           = 2 * time.Second  // all probes must succeed for this long before the drill ends
	recoveryTimeout        = 3 * time.Minute  // maximum wait for the cluster to recover
	clientReconnectTimeout = 15 * time.Second // extra wait for the last clients once everything else has recovered
	pollInterval           = 250 * time.Millisecond
)

// drill is the state of a running drill.
type drill struct {
	Options
	fault         Fault
	startedAt     time.Time
	initialStatus api.Status
	dbClient      *dbClient // nil if no database address is monitored
	probes        []*probe  // one probe for each monitored target
	sampler       clientSampler
	report        *Report
}

// Run runs a drill. If a fault was injected, it returns a report even with an error.
func Run(ctx context.Context, o Options) (*Report, error) {
	f, err := faultByName(o.Fault)
	if err != nil {
		return nil, err
	}
	d := &drill{Options: o, fault: f, startedAt: time.Now()}
	expected, err := d.checkPreconditions(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.openProbes(ctx); err != nil {
		return nil, err
	}
	defer d.closeDBClient()
	if err := o.Confirm(d.describePlan(expected)); err != nil {
		return nil, err
	}
	return d.run(ctx, expected)
}

// openProbes connects to the application's database address and health URL, and fails if either
// does not work.
func (d *drill) openProbes(ctx context.Context) error {
	if d.Address != "" {
		w, err := openDBClient(ctx, d.Options)
		if err != nil {
			return invalidInputError("cannot use the database connection, so no fault was injected: %w", err)
		}
		d.dbClient = w
		d.probes = append(d.probes, newProbe(targetDatabase, "the database, through "+d.Address, w.checkWritable, databaseSchedule))
	}
	if d.HealthURL != "" {
		p := healthURLChecker{url: d.HealthURL, client: &http.Client{}}
		if err := checkWithTimeout(ctx, p.check); err != nil {
			return errors.Join(invalidInputError("the application's health check fails, so no fault was injected: %w", err), d.closeDBClient())
		}
		d.probes = append(d.probes, newProbe(targetApplication, "the application, "+d.HealthURL, p.check, healthURLSchedule))
	}
	return nil
}

func (d *drill) closeDBClient() error {
	if d.dbClient == nil {
		return nil
	}
	return d.dbClient.pool.Close()
}

func (d *drill) run(ctx context.Context, expected string) (*Report, error) {
	watching, stop := context.WithCancel(ctx)
	defer stop()
	d.sampler.takeSample(watching, d) // sample the clients before the probes connect
	for _, p := range d.probes {
		p.start(watching)
	}
	clients := make(chan struct{})
	go func() { defer close(clients); d.sampler.run(watching, d) }()
	if err := sleep(ctx, warmUpPeriod); err != nil {
		return nil, err
	}
	for _, p := range d.probes {
		if n, why := p.countFailures(); n > 0 {
			return nil, invalidInputError("%s failed %d times during the warm-up, so no fault was injected: %s", p.name, n, why)
		}
	}

	d.report = &Report{Schema: Schema, Cluster: d.Cluster, Fault: d.fault.Name, What: d.fault.describe(d.initialStatus.Primary),
		At: time.Now().UTC().Format(time.RFC3339), Expected: expected, From: d.initialStatus.Primary, OnFailedHost: d.fault.KeepsAddress}
	faultAt := time.Now()
	d.Progress(d.report.What)
	hasRecovered := false
	err := d.fault.inject(ctx, d)
	switch {
	case err == nil:
		d.Progress("the fault has ended; waiting for the cluster to recover")
		hasRecovered, err = d.waitForRecovery(ctx, faultAt)
	case errors.Is(err, context.Canceled) && d.fault.action != "":
		d.Progress("the drill was interrupted, and the fault has been reverted")
	}

	stop()
	<-clients
	for _, p := range d.probes {
		p.workers.Wait()
	}
	d.completeReport(faultAt, hasRecovered)
	return d.report, err
}

// waitForRecovery waits until the cluster and all probes are healthy again. If they do not recover
// in time, it records that in the report and returns no error.
func (d *drill) waitForRecovery(ctx context.Context, faultAt time.Time) (hasRecovered bool, err error) {
	limit := time.Now().Add(recoveryTimeout)
	var healthySince time.Time // when the cluster and all probes became healthy
	for {
		st, err := d.Agent.Status(ctx)
		problem := ""
		switch {
		case err != nil:
			problem = "the agent on this host does not respond: " + err.Error()
		case !st.IsSettled():
			problem = "the cluster has not recovered (" + describeUnhealthyNodes(st) + "): see `baton status`"
		}
		for _, p := range d.probes {
			if problem == "" && !p.isStable(stablePeriod) {
				problem = p.name + " has not recovered"
			}
		}

		switch now := time.Now(); {
		case problem != "" && now.After(limit):
			d.report.Problems = append(d.report.Problems, problem)
			return false, nil
		case problem != "":
			healthySince = time.Time{}
		case healthySince.IsZero():
			healthySince = now
		case d.sampler.allReconnected(faultAt) || now.Sub(healthySince) > clientReconnectTimeout:
			return true, nil
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return false, err
		}
	}
}

// describeUnhealthyNodes returns why the cluster is not stable.
func describeUnhealthyNodes(st api.Status) string {
	return cmp.Or(strings.Join(st.WhyUnsettled(api.DefaultMaxLag), "; "), st.Headline())
}

// completeReport adds the observations to the report. It also runs if the operator has interrupted
// the drill.
func (d *drill) completeReport(faultAt time.Time, hasRecovered bool) {
	r := d.report
	r.Took = timeline.Millis(time.Since(faultAt))
	for _, p := range d.probes {
		r.Watched = append(r.Watched, p.result(faultAt, hasRecovered))
	}
	r.Clients, r.ClientsWhy = d.sampler.clientReconnects(faultAt)
	r.Writes = d.checkForLostWrites()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	st, err := d.Agent.Status(ctx)
	if err != nil {
		r.Problems = append(r.Problems, "cannot read what Baton did: "+err.Error())
		return
	}
	r.To = st.Primary
	past, err := d.Agent.History(ctx)
	for _, s := range past {
		if s.First > d.initialStatus.Epoch {
			r.Switches = append(r.Switches, s)
		}
	}
	budget, noBudget := d.Agent.OutageEstimate(ctx)
	lost, noLost := d.Agent.LostTransactionReports(ctx)
	r.Writes.PossiblyLost = countPossiblyLostTransactions(lost, faultAt)
	if err := errors.Join(err, noBudget, noLost); err != nil {
		r.Problems = append(r.Problems, "cannot read all details of what Baton did: "+err.Error())
	}
	r.Advice = buildAdvice(r, d.fault.OutageScenario, budget)
}

// checkForLostWrites checks that the primary has every row whose INSERT was acknowledged to the
// drill. If no row is missing, it deletes the rows. Otherwise it keeps them, so that the operator
// can examine them.
func (d *drill) checkForLostWrites() LostWriteCheck {
	if d.WriteTable == "" {
		return LostWriteCheck{NotCheckedWhy: "pass --connect and --write-table to check"}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	c := d.dbClient.rows.checkForLostRows(ctx, d.dbClient.pool)
	if c.Checked && c.Lost == 0 {
		if err := d.dbClient.rows.deleteRows(ctx, d.dbClient.pool); err != nil {
			d.Progress("cannot delete the drill's rows from " + d.WriteTable + ": " + err.Error())
		}
	}
	return c
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// invalidInputError returns an error for invalid input, which the operator must correct. The
// similar conflictError is for a cluster that cannot run a drill now. After either error, nothing
// was changed.
func invalidInputError(format string, args ...any) error {
	return &api.Error{Status: http.StatusBadRequest, Message: fmt.Errorf(format, args...).Error()}
}

func conflictError(hint, format string, args ...any) error {
	return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// isPrimaryLocal reports whether this host is the primary.
func (d *drill) isPrimaryLocal() bool {
	return d.initialStatus.Primary == cluster.NodeName(d.Config.Node)
}
