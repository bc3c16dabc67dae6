package endpoint_test

import (
	"context"
	"errors"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// stubEndpoint always reports the same target or the same error.
type stubEndpoint struct {
	node cluster.NodeName
	err  error
}

func (f stubEndpoint) Observe(context.Context) (endpoint.Target, error) {
	return endpoint.Target{Node: f.node}, f.err
}
func (f stubEndpoint) Set(context.Context, endpoint.Target) error { return nil }

func TestVerifyEndpoint_ReportsTargetAndCauseOfFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		endpoint stubEndpoint
		want     string
	}{
		"correct target": {stubEndpoint{node: "db2"}, ""},
		"wrong target":   {stubEndpoint{node: "db1"}, "the address points to db1, expected db2"},
		"no target, with an error": {stubEndpoint{err: errors.New("no response")},
			"the address points to nowhere, expected db2: no response"},
		"no target, without an error": {stubEndpoint{}, "the address points to nowhere, expected db2"},
	} {
		t.Run(name, func(t *testing.T) {
			err := endpointtest.Verify(t.Context(), "the address", tt.endpoint, endpoint.Target{Epoch: 4, Node: "db2"})
			got := ""
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got  %q\nwant %q", got, tt.want)
			}
		})
	}
}

func TestEpochGuard_RejectsStaleEpoch(t *testing.T) {
	guard := endpoint.EpochGuard{Endpoint: "dns"}
	for _, epoch := range []cluster.Epoch{3, 3, 5} {
		if err := guard.CheckEpoch(t.Context(), epoch); err != nil {
			t.Errorf("epoch %d: %v", epoch, err)
		}
	}
	err := guard.CheckEpoch(t.Context(), 4)
	if want := "dns: rejected a request from epoch 4 because epoch 5 is newer"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
