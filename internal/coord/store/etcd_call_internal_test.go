package store

import (
	"context"
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestWriteError_ShowsWhetherWriteMayHaveBeenApplied(t *testing.T) {
	for name, tt := range map[string]struct {
		err     error
		is      error
		unknown bool // the write may have been applied
		noRetry bool // the write is not retried
	}{
		"no leader":                       {err: rpctypes.ErrNoLeader, is: ErrNoQuorum},
		"leadership transfer in progress": {err: status.Error(codes.Unknown, proposalDroppedMessage), is: ErrNoQuorum},
		"too many requests":               {err: rpctypes.ErrTooManyRequests, is: ErrNoQuorum},
		"no connection":                   {err: errNotConnected, is: ErrNoQuorum},
		"server timeout":                  {err: rpctypes.ErrTimeout, is: ErrNoQuorum, unknown: true, noRetry: true},
		"leader lost during the call": {err: rpctypes.ErrTimeoutDueToLeaderFail, is: ErrNoQuorum,
			unknown: true, noRetry: true},
		"connection broken during the call": {err: status.Error(codes.Unavailable, "error reading from server: EOF"),
			is: ErrNoQuorum, unknown: true, noRetry: true},
		"deadline exceeded": {err: status.Error(codes.DeadlineExceeded, "context deadline exceeded"),
			is: ErrNoQuorum, unknown: true, noRetry: true},
		"canceled by the caller":         {err: context.Canceled, is: context.Canceled, unknown: true, noRetry: true},
		"the store is full":              {err: rpctypes.ErrNoSpace, is: ErrNoSpace, noRetry: true},
		"the member was stopped":         {err: rpctypes.ErrStopped, is: ErrClosed, unknown: true, noRetry: true},
		"permission denied":              {err: rpctypes.ErrPermissionDenied, noRetry: true},
		"unknown error":                  {err: errors.New("?"), unknown: true, noRetry: true},
		"request sent to a learner":      {err: rpctypes.ErrGRPCNotSupportedForLearner, is: ErrNoQuorum},
		"leader changed during the call": {err: rpctypes.ErrLeaderChanged, is: ErrNoQuorum, unknown: true, noRetry: true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			tries := 0
			e := &Etcd{endpoints: []endpointClient{{}}, isEmbedded: true}
			err := e.callWithRetry(ctx, writeCall, func(context.Context, *clientv3.Client) error {
				if tries++; tries == 3 {
					cancel()
				}
				return tt.err
			})
			if tt.is != nil && !errors.Is(err, tt.is) || !errors.Is(err, tt.err) {
				t.Errorf("the error was reported as %v", err)
			}
			if errors.Is(err, ErrOutcomeUnknown) != tt.unknown || errors.Is(err, ErrConflict) {
				t.Errorf("wrong classification of the write's outcome: %v", err)
			}
			if (tries == 1) != tt.noRetry {
				t.Errorf("unexpected number of attempts: %d", tries)
			}
		})
	}
}

func TestEtcdCall_UsesNextEndpointAfterFailure(t *testing.T) {
	clients := []*clientv3.Client{{}, {}, {}}
	e := &Etcd{isEmbedded: true}
	for _, c := range clients {
		e.endpoints = append(e.endpoints, endpointClient{client: c})
	}
	var called []int
	call := func(_ context.Context, c *clientv3.Client) error {
		i := slices.Index(clients, c)
		called = append(called, i)
		if i < 2 {
			return rpctypes.ErrNoLeader
		}
		return nil
	}

	for range 2 {
		if err := e.callWithRetry(t.Context(), writeCall, call); err != nil {
			t.Fatal(err)
		}
	}

	if want := []int{0, 1, 2, 2}; !slices.Equal(called, want) {
		t.Errorf("called endpoints %v, want %v", called, want)
	}
}

// Without a quorum, the only running member answers status calls but rejects all other calls. These
// calls move the current endpoint past it while the status call waits for a frozen member.
func TestEtcdCall_TriesEveryEndpointDespiteConcurrentCalls(t *testing.T) {
	running := &clientv3.Client{}
	e := &Etcd{isEmbedded: true, endpoints: []endpointClient{{client: &clientv3.Client{}}, {client: &clientv3.Client{}}, {client: running}}}
	write := func(_ context.Context, c *clientv3.Client) error {
		if c == running {
			return rpctypes.ErrNoLeader
		}
		return context.DeadlineExceeded
	}

	tries := 0
	err := e.callWithRetry(t.Context(), statusCall, func(ctx context.Context, c *clientv3.Client) error {
		if tries++; tries > len(e.endpoints) {
			t.Fatal("the status call skipped the running member")
		}
		if c == running {
			return nil
		}
		for range tries { // each time, the writes stop at the second frozen member
			if err := e.callWithRetry(ctx, writeCall, write); !errors.Is(err, ErrNoQuorum) {
				t.Errorf("got %v for a concurrent write, want ErrNoQuorum", err)
			}
		}
		return context.DeadlineExceeded
	})
	if err != nil {
		t.Error(err)
	}
}

// flakyBackend is a backend whose first watches and list calls fail.
type flakyBackend struct {
	Backend
	failuresLeft int
}

func (s *flakyBackend) List(context.Context, ...string) ([]KV, cluster.Revision, error) {
	if s.failuresLeft--; s.failuresLeft >= 0 {
		return nil, 0, ErrNoQuorum
	}
	return []KV{{Key: "/baton/shop/record", Value: []byte(`{"schema":1,"epoch":7,"phase":"steady","primary":"db1"}`),
		Rev: 5}}, 9, nil
}

var errBroken = errors.New("broken")

func (s *flakyBackend) Watch(ctx context.Context, _ string, after cluster.Revision) <-chan EventBatch {
	out := make(chan EventBatch, 1)
	if after < 9 {
		out <- EventBatch{Err: errBroken}
	}
	return out
}

func TestWatch_ReportsInterruptionThenSendsSnapshot(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		in := New(&flakyBackend{failuresLeft: 3}, "shop", Options{}).Watch(ctx, 4)
		if b := <-in; !errors.Is(b.Err, errBroken) || !errors.Is(b.Err, ErrNoQuorum) || b.Snapshot != nil {
			t.Errorf("unexpected first batch: %+v", b)
		}
		if b := <-in; b.Err != nil || !errors.Is(b.Reason, errBroken) || b.Snapshot == nil ||
			b.Snapshot.Record.Value.Epoch != 7 || b.Snapshot.At != 9 {
			t.Errorf("unexpected second batch: %+v", b)
		}
		cancel()
		if b, ok := <-in; ok {
			t.Errorf("received a batch after cancellation: %+v", b)
		}
	})
}
