// Package endpointtest provides a conformance suite for endpoint.Endpoint, and helpers for endpoint
// tests. The tests of every implementation call Run.
//
// The suite does not depend on any implementation. Each check must fail for an endpoint that breaks
// the requirement in the check's name. This package's own tests verify that by injecting each bug.
package endpointtest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Subject is an endpoint under test, together with its test environment.
type Subject struct {
	Endpoint endpoint.Endpoint
	// NewInstance returns a second endpoint instance for the same environment, as after an agent
	// restart.
	NewInstance func() endpoint.Endpoint
	// FirstTarget and SecondTarget are two different targets. The conformance suite sets their
	// epochs.
	FirstTarget, SecondTarget endpoint.Target
	// ChangeExternally changes the target from FirstTarget to SecondTarget, or to no node, without
	// using the endpoint.
	ChangeExternally func(ctx context.Context) error
	// StopResponding makes the external system stop responding. It is nil if that is impossible, as
	// with the local kernel.
	StopResponding func()
}

// UnmanagedAsEmptyTarget wraps an endpoint so that Observe returns the zero Target instead of
// ErrUnmanagedTarget. The conformance suite expects that result after an external change.
type UnmanagedAsEmptyTarget struct{ endpoint.Endpoint }

// Observe implements endpoint.Endpoint.
func (e UnmanagedAsEmptyTarget) Observe(ctx context.Context) (endpoint.Target, error) {
	t, err := e.Endpoint.Observe(ctx)
	if errors.Is(err, endpoint.ErrUnmanagedTarget) {
		return endpoint.Target{}, nil
	}
	return t, err
}

// checkTimeout is longer than a working endpoint needs on a busy machine. Only a broken endpoint
// reaches it.
const checkTimeout = 30 * time.Second

// A Check tests one requirement of the endpoint.Endpoint contract.
type Check struct {
	Name string
	Run  func(ctx context.Context, s Subject) error
}

// Checks returns all conformance checks. Each one needs a new Subject.
func Checks() []Check {
	return []Check{
		{"Observe returns the target that was set", checkSetThenObserve},
		{"Set is idempotent", checkSetIsIdempotent},
		{"Observe and Set work after an agent restart", checkSetAfterRestart},
		{"the target moves to another node and back", checkMoveAndMoveBack},
		{"Observe detects an external change", checkObserveIsNotCached},
		{"Set repairs an external change", checkRepairsExternalChange},
		{"an older epoch is refused and changes nothing", checkRejectsStaleEpoch},
		{"a call with a cancelled context changes nothing", checkCancelledSet},
		{"Set returns at its deadline without a response", checkSetHonoursDeadline},
	}
}

// Run checks an implementation. fresh is called once for every check.
func Run(t *testing.T, fresh func(t *testing.T) Subject) {
	for _, c := range Checks() {
		t.Run(c.Name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), checkTimeout)
			defer cancel()
			if err := c.Run(ctx, fresh(t)); err != nil {
				t.Error(err)
			}
		})
	}
}

func withEpoch(t endpoint.Target, epoch cluster.Epoch) endpoint.Target {
	t.Epoch = epoch
	return t
}

func verifyTarget(ctx context.Context, e endpoint.Endpoint, want endpoint.Target) error {
	return Verify(ctx, "the endpoint", e, want)
}

func checkSetThenObserve(ctx context.Context, s Subject) error {
	if err := s.Endpoint.Set(ctx, withEpoch(s.FirstTarget, 1)); err != nil {
		return err
	}
	return verifyTarget(ctx, s.Endpoint, s.FirstTarget)
}

func checkSetIsIdempotent(ctx context.Context, s Subject) error {
	return errors.Join(checkSetThenObserve(ctx, s), checkSetThenObserve(ctx, s))
}

func checkSetAfterRestart(ctx context.Context, s Subject) error {
	if err := checkSetThenObserve(ctx, s); err != nil {
		return err
	}
	s.Endpoint = s.NewInstance()
	if err := verifyTarget(ctx, s.Endpoint, s.FirstTarget); err != nil {
		return fmt.Errorf("after a restart: %w", err)
	}
	return checkSetThenObserve(ctx, s)
}

func checkMoveAndMoveBack(ctx context.Context, s Subject) error {
	for i, to := range []endpoint.Target{s.FirstTarget, s.SecondTarget, s.FirstTarget} {
		if err := s.Endpoint.Set(ctx, withEpoch(to, cluster.Epoch(i+1))); err != nil {
			return fmt.Errorf("move %d: %w", i+1, err)
		}
		got, err := s.Endpoint.Observe(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("move %d: %w", i+1, err)
		case got.HasSameNode(to):
		case to.HasSameNode(s.SecondTarget) && got.Node == "":
			// A local endpoint only releases the address. The other host must acquire it.
		default:
			return fmt.Errorf("move %d: points to %s, expected %s", i+1, got, to)
		}
	}
	return nil
}

func checkObserveIsNotCached(ctx context.Context, s Subject) error {
	if err := checkSetThenObserve(ctx, s); err != nil {
		return err
	}
	if err := s.ChangeExternally(ctx); err != nil {
		return fmt.Errorf("change the target externally: %w", err)
	}
	got, err := s.Endpoint.Observe(ctx)
	if err == nil && got.HasSameNode(s.FirstTarget) {
		return fmt.Errorf("Observe returned %s although the target was changed externally", got)
	}
	return err
}

func checkRepairsExternalChange(ctx context.Context, s Subject) error {
	if err := checkObserveIsNotCached(ctx, s); err != nil {
		return err
	}
	return checkSetThenObserve(ctx, s)
}

func checkRejectsStaleEpoch(ctx context.Context, s Subject) error {
	if err := s.Endpoint.Set(ctx, withEpoch(s.FirstTarget, 7)); err != nil {
		return err
	}
	err := s.Endpoint.Set(ctx, withEpoch(s.SecondTarget, 6))
	var old *endpoint.StaleEpochError
	if !errors.As(err, &old) {
		return fmt.Errorf("epoch 6 after epoch 7: want a StaleEpochError, got %v", err)
	}
	if old.Requested != 6 || old.Known != 7 {
		return fmt.Errorf("epoch 6 after epoch 7: %w", old)
	}
	return verifyTarget(ctx, s.Endpoint, s.FirstTarget)
}

func checkCancelledSet(ctx context.Context, s Subject) error {
	if err := checkSetThenObserve(ctx, s); err != nil {
		return err
	}
	gone, cancel := context.WithCancel(ctx)
	cancel()
	if err := s.Endpoint.Set(gone, withEpoch(s.SecondTarget, 2)); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("set with a cancelled context: want context.Canceled, got %v", err)
	}
	return verifyTarget(ctx, s.Endpoint, s.FirstTarget)
}

func checkSetHonoursDeadline(ctx context.Context, s Subject) error {
	if s.StopResponding == nil {
		return nil
	}
	s.StopResponding()
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- s.Endpoint.Set(short, withEpoch(s.FirstTarget, 1)) }()
	select {
	case err := <-done:
		if !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("set without a response: want context.DeadlineExceeded, got %v", err)
		}
		return nil
	case <-ctx.Done():
		return errors.New("set did not return after its deadline")
	}
}
