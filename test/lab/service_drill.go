package lab

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/test/lab/httpload"
)

// serviceObservationTime is how long a drill keeps a fault after the failover, or after the lease
// duration if the fault causes no failover.
const serviceObservationTime = 500 * time.Millisecond

// RunServiceDrill injects one fault into a service lab while HTTP clients run, waits for the
// cluster to react, and heals the fault. The clients run until the lab is steady again and the VIP
// answers. An empty target selects the fault's default target.
func (l *Lab) RunServiceDrill(ctx context.Context, f Fault, target string) (ServiceVerdict, error) {
	active, target, err := l.prepareDrill(ctx, f, target)
	if err != nil {
		return ServiceVerdict{}, err
	}
	c := l.Requests.Start(ctx)
	defer c.Stop()
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()

	var span FaultSpan
	if err := RunSteps(
		func() error { return l.Requests.WaitForEachHost(ctx, c, 0) },
		func() error { span.InjectedAt = c.Now(); return l.Faults.Inject(ctx, f, target) },
		func() error {
			if l.mustMovePrimary(f, target, active) {
				return l.waitForTakeover(ctx, c, span.InjectedAt, active)
			}
			return sleepContext(ctx, l.LeaseDuration())
		},
		func() error { return sleepContext(ctx, serviceObservationTime) },
		func() error { span.HealedAt = c.Now(); _, err := l.Faults.Heal(ctx); return err },
		func() error { return l.WaitSteady(ctx) },
		func() error { return l.Requests.WaitForEachHost(ctx, c, c.Now()) },
	); err != nil {
		return ServiceVerdict{}, fmt.Errorf("fault %s on %s: %w", f.Name, target, err)
	}
	return l.Requests.Evaluate(c.Stop(), span), nil
}

// waitForTakeover waits until the first client host gets a response from a node other than old.
func (l *Lab) waitForTakeover(ctx context.Context, c *httpload.Clients, after time.Duration, old string) error {
	host := l.ClientHosts()[0]
	if _, err := c.WaitFor(ctx, after, func(r httpload.Request) bool { return r.Host == host && r.Node != old }); err != nil {
		return fmt.Errorf("no other node took over from %s: %w", old, err)
	}
	return nil
}

// RunReloads reloads the service on the active node several times while HTTP clients run. After
// each reload it waits until the clients get a response, and after the last one for the lease
// duration, so that the verdict includes a late failover.
func (l *Lab) RunReloads(ctx context.Context, count int) (ServiceVerdict, error) {
	active, _, err := l.prepareDrill(ctx, Fault{Name: "reload"}, "")
	if err != nil {
		return ServiceVerdict{}, err
	}
	c := l.Requests.Start(ctx)
	defer c.Stop()
	waitForResponses := func(after time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
		defer cancel()
		return l.Requests.WaitForEachHost(ctx, c, after)
	}
	for i := range count {
		if err := RunSteps(
			func() error { return waitForResponses(c.Now()) },
			func() error { return l.Service.Reload(ctx, active) },
		); err != nil {
			return ServiceVerdict{}, fmt.Errorf("reload %d of %d: %w", i+1, count, err)
		}
	}
	if err := waitForResponses(c.Now() + l.LeaseDuration()); err != nil {
		return ServiceVerdict{}, fmt.Errorf("after the reloads: %w", err)
	}
	return l.Requests.Evaluate(c.Stop(), WholeRun()), nil
}
