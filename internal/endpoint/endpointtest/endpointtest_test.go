package endpointtest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// fakeRegistry is the external system behind a central endpoint. It stores one node name and can
// stop responding.
type fakeRegistry struct {
	node         cluster.NodeName
	unresponsive bool
}

func (r *fakeRegistry) wait(ctx context.Context) error {
	if !r.unresponsive {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

// fakeCentralEndpoint is a correct endpoint unless a bug is injected.
type fakeCentralEndpoint struct {
	registry *fakeRegistry
	guard    endpoint.EpochGuard
	known    cluster.NodeName
	bug      string
}

func (c *fakeCentralEndpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	if c.bug == "observes from memory" {
		return endpoint.Target{Node: c.known}, nil
	}
	return endpoint.Target{Node: c.registry.node}, c.registry.wait(ctx)
}

func (c *fakeCentralEndpoint) Set(ctx context.Context, target endpoint.Target) error {
	if c.bug == "ignores cancellation" {
		ctx = context.WithoutCancel(ctx)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := c.guard.CheckEpoch(ctx, target.Epoch); err != nil && c.bug != "obeys old epochs" {
		return err
	}
	if c.bug == "cannot be set twice" && c.known == target.Node {
		return errors.New("exists already")
	}
	if c.bug == "believes that it is set" && c.known == target.Node {
		return nil
	}
	if c.bug == "has a deadline of its own" {
		own, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Nanosecond)
		defer cancel()
		if err := c.registry.wait(own); err != nil {
			return errors.New("gave up")
		}
	}

	if err := c.registry.wait(ctx); err != nil {
		return err
	}
	c.known = target.Node
	if c.bug == "does nothing" {
		return nil
	}
	c.registry.node = target.Node
	return nil
}

func newSubject(bug string) endpointtest.Subject {
	fake := &fakeRegistry{}
	again := func() endpoint.Endpoint { return &fakeCentralEndpoint{registry: fake, bug: bug} }
	return endpointtest.Subject{
		Endpoint:         again(),
		NewInstance:      again,
		FirstTarget:      endpoint.Target{Node: "db1"},
		SecondTarget:     endpoint.Target{Node: "db2"},
		ChangeExternally: func(context.Context) error { fake.node = "db2"; return nil },
		StopResponding:   func() { fake.unresponsive = true },
	}
}

func TestSuite_AcceptsCorrectEndpoint(t *testing.T) {
	endpointtest.Run(t, func(*testing.T) endpointtest.Subject { return newSubject("") })
}

func TestSuite_DetectsEachInjectedBug(t *testing.T) {
	for bug, check := range map[string]string{
		"does nothing":              "Observe returns the target that was set",
		"cannot be set twice":       "Set is idempotent",
		"observes from memory":      "Observe detects an external change",
		"believes that it is set":   "Set repairs an external change",
		"obeys old epochs":          "an older epoch is refused and changes nothing",
		"ignores cancellation":      "a call with a cancelled context changes nothing",
		"has a deadline of its own": "Set returns at its deadline without a response",
	} {
		t.Run(bug, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var found []string
			for _, c := range endpointtest.Checks() {
				if c.Name == "Set returns at its deadline without a response" && bug == "ignores cancellation" {
					continue // this check would correctly block until its timeout
				}
				if err := c.Run(ctx, newSubject(bug)); err != nil {
					found = append(found, c.Name)
				}
			}
			if !slices.Contains(found, check) {
				t.Errorf("the bug was detected only by %q", found)
			}
		})
	}
}
