package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/baton-db/baton/test/lab/load"
)

// ServiceBenchOptions describes a benchmark of a service.
type ServiceBenchOptions struct {
	Faults     []Fault
	Runs       int      // runs of each fault
	Reloads    int      // reloads of the service on the active node
	Profiles   []string // timing profiles in which Baton is measured
	Keepalived bool     // also measure keepalived, with an advert_int of 1 s and of 0.1 s
	Database   bool     // also measure the loss of a host in a database cluster of each profile
}

// ServiceBenchResult holds the measurements of one failover manager with one timing.
type ServiceBenchResult struct {
	Service string `json:"service"`
	Manager string `json:"with"`
	Timing  string `json:"timing"` // Baton's profile, or the advert_int of keepalived
	Runs    int    `json:"runs"`
	// OutageMS and Overlapping are by fault. Overlapping is the sum of all runs.
	OutageMS    map[string]Range `json:"outage_ms"`
	Overlapping map[string]int   `json:"overlapping"`
	Reloads     *ReloadResult    `json:"reloads,omitempty"`
	// DatabaseOutageMS is the outage of a database cluster with the same profile that loses a host.
	DatabaseOutageMS *Range  `json:"database_outage_ms,omitempty"`
	Machine          Machine `json:"machine"`
}

// ReloadResult describes a series of reloads under load.
type ReloadResult struct {
	Count  int  `json:"count"`
	Moved  bool `json:"moved"`  // another node answered on the VIP
	Failed int  `json:"failed"` // requests that failed on a new connection
}

// BenchService measures each failover manager in its own temporary lab, with the same hosts, service
// and clients. After an error it also returns the completed results.
func BenchService(ctx context.Context, o Options, b ServiceBenchOptions, progress io.Writer) ([]ServiceBenchResult, error) {
	if err := b.validate(o); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidOptions, err)
	}
	var results []ServiceBenchResult
	for _, v := range b.variants(o) {
		r := ServiceBenchResult{Service: o.Service.Program, Manager: v.Manager, Timing: v.Profile, Runs: b.Runs,
			OutageMS: map[string]Range{}, Overlapping: map[string]int{}, Machine: LocalMachine()}
		if v.Manager == ManagerKeepalived {
			r.Timing = fmt.Sprintf("advert_int %g", v.Service.AdvertInterval.Seconds())
		}
		fmt.Fprintf(progress, "measuring %s, %s\n", r.Manager, r.Timing)
		err := WithLab(ctx, v, io.Discard, func(l *Lab) error { return l.measureService(ctx, b, &r, progress) })
		if err == nil && b.Database && v.Manager == ManagerBaton {
			r.DatabaseOutageMS, err = measureDatabaseHostLoss(ctx, v, b.Runs, progress)
		}
		if err != nil {
			return results, fmt.Errorf("%s, %s: %w", r.Manager, r.Timing, err)
		}
		r.Machine.LoadAfter = LoadAverage()
		results = append(results, r)
	}
	return results, nil
}

// validate returns an error unless every lab of the benchmark is valid and supports every fault.
func (b ServiceBenchOptions) validate(o Options) error {
	for _, v := range b.variants(o) {
		v, err := v.withDefaults()
		if err != nil {
			return err
		}
		l := newLab(&Layout{Options: v})
		for _, f := range b.Faults {
			if err := cmp.Or(l.Faults.checkApplicable(f), l.checkManagerSupports(f)); err != nil {
				return err
			}
			if f.Name == "freeze" && b.Keepalived {
				return errors.New("keepalived does not detect the fault freeze, because it checks only the port")
			}
		}
	}
	return nil
}

// variants returns the options of the labs to measure.
func (b ServiceBenchOptions) variants(o Options) []Options {
	var all []Options
	for _, profile := range b.Profiles {
		o.Manager, o.Profile = ManagerBaton, profile
		all = append(all, o)
	}
	if b.Keepalived {
		for _, interval := range []time.Duration{time.Second, 100 * time.Millisecond} {
			service := *o.Service
			service.AdvertInterval = interval
			o.Manager, o.Profile, o.Service = ManagerKeepalived, "", &service
			all = append(all, o)
		}
	}
	return all
}

func (l *Lab) measureService(ctx context.Context, b ServiceBenchOptions, r *ServiceBenchResult, progress io.Writer) error {
	if b.Reloads > 0 { // first, because a partition can leave wrong entries in the clients' neighbor caches
		v, err := l.RunReloads(ctx, b.Reloads)
		if err != nil {
			return err
		}
		r.Reloads = &ReloadResult{Count: b.Reloads, Moved: len(v.Nodes) > 1, Failed: v.Failed}
	}
	for _, f := range b.Faults {
		var verdicts []ServiceVerdict
		for i := range b.Runs {
			v, err := l.RunServiceDrill(ctx, f, "")
			if err != nil {
				return fmt.Errorf("run %d of %d: %w", i+1, b.Runs, err)
			}
			fmt.Fprintf(progress, "%s, run %d of %d: outage %.1f ms, %d requests answered by two nodes\n",
				f.Name, i+1, b.Runs, v.OutageMS, v.Overlapping)
			verdicts = append(verdicts, v)
			r.Overlapping[f.Name] += v.Overlapping
		}
		r.OutageMS[f.Name] = rangeOf(verdicts, func(v ServiceVerdict) float64 { return v.OutageMS })
	}
	return nil
}

// measureDatabaseHostLoss measures the fault "power" in a database lab with the profile of the
// given service lab.
func measureDatabaseHostLoss(ctx context.Context, service Options, runs int, progress io.Writer) (*Range, error) {
	power, err := FaultByName("power")
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(progress, "measuring a database cluster, %s\n", service.Profile)
	var r BenchResult
	err = WithLab(ctx, Options{Name: service.Name, Dir: service.Dir, Binary: service.Binary, Profile: service.Profile}, io.Discard,
		func(l *Lab) (err error) {
			// A short timeout keeps a connection attempt to the lost host from extending the outage.
			r, err = l.Bench(ctx, power, runs, load.Options{ConnectTimeout: 100 * time.Millisecond}, progress)
			return err
		})
	return &r.OutageMS, err
}
