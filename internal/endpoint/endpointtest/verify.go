package endpointtest

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/endpoint"
)

// Verify observes an endpoint and returns an error unless it points to want.
func Verify(ctx context.Context, name string, e endpoint.Endpoint, want endpoint.Target) error {
	got, err := e.Observe(ctx)
	if err == nil && got.HasSameNode(want) {
		return nil
	}
	return errors.New(endpoint.State{Name: name, Want: want, Got: got, Observed: true, Problem: err}.String())
}
