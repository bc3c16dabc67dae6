package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/baton-db/baton/internal/platform/clock"
)

// callKind is the type of an etcd call. It determines how the call is retried.
type callKind int

const (
	readCall   callKind = iota // a read changes nothing, so it is safe to repeat
	writeCall                  // a write may have been applied even without a response
	statusCall                 // a health query, which must also work without a quorum
)

// retryDelay is the pause before a retry after every endpoint has temporarily rejected a call. For
// an external etcd, which many clusters may share, the pause doubles with each retry, up to
// maxSharedRetryDelay. A longer pause would use too much of the time allowed for a lease renewal.
const (
	retryDelay          = 5 * time.Millisecond
	maxSharedRetryDelay = 20 * time.Millisecond
)

// connectTimeout limits the wait for a connection to one endpoint.
const connectTimeout = time.Second

// callWithRetry sends a call to the endpoint that responded last, and moves to the next endpoint if
// there is no response. It retries until ctx is done. It retries a write only if the write was
// certainly not applied.
func (e *Etcd) callWithRetry(ctx context.Context, k callKind, call func(context.Context, *clientv3.Client) error) error {
	backoff := clock.Backoff{Initial: retryDelay, Max: maxSharedRetryDelay}
	if e.isEmbedded {
		backoff.Max = retryDelay
	}
	hasFailed := make([]bool, len(e.endpoints))
	for tries := 1; ; tries++ {
		n := e.chooseEndpoint(hasFailed)
		err := e.callOnce(ctx, k, e.endpoints[int(n)%len(e.endpoints)], call)
		if err == nil || errors.Is(err, ErrConflict) {
			e.preconnectEndpoint(int(n) + 1)
			return err
		}
		v := classifyError(err)
		if v.switchEndpoint {
			hasFailed[int(n)%len(e.endpoints)] = true
			e.currentEndpoint.CompareAndSwap(n, n+1) // no effect if another call has already changed the endpoint
		}
		if !v.retryable || k == writeCall && !v.notApplied || ctx.Err() != nil {
			return v.wrapError(ctx, k, err)
		}
		if tries >= len(e.endpoints) && !clock.Sleep(ctx, clock.JitterRetry(backoff.NextDelay())) {
			return v.wrapError(ctx, k, err)
		}
	}
}

// chooseEndpoint returns the current endpoint, or the next one at which a call has not yet failed.
// It clears hasFailed once the call has failed at all of them. The current endpoint alone is not
// enough, because concurrent calls can move it past the only endpoint that would answer this call.
func (e *Etcd) chooseEndpoint(hasFailed []bool) uint32 {
	if !slices.Contains(hasFailed, false) {
		clear(hasFailed)
	}
	n := e.currentEndpoint.Load()
	for hasFailed[int(n)%len(e.endpoints)] {
		n++
	}
	return n
}

// preconnectEndpoint connects in advance to the endpoint that will be used if the current endpoint
// fails. The first call to that endpoint then needs no handshake. On a busy machine the handshake
// could exceed connectTimeout, and the call would be sent to the failed endpoint again.
func (e *Etcd) preconnectEndpoint(index int) {
	if e.isEmbedded || len(e.endpoints) == 1 {
		return
	}
	if conn := e.endpoints[index%len(e.endpoints)].client.ActiveConnection(); conn.GetState() == connectivity.Idle {
		conn.Connect()
	}
}

// callOnce sends a call to one etcd endpoint. If the call is safe to repeat, its timeout is the
// remaining time divided by the number of endpoints, which leaves time to try the others.
func (e *Etcd) callOnce(ctx context.Context, k callKind, at endpointClient, call func(context.Context, *clientv3.Client) error) error {
	if err := e.connect(ctx, at); err != nil {
		return err
	}
	if end, ok := ctx.Deadline(); ok && k != writeCall && len(e.endpoints) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(len(e.endpoints)))
		defer cancel()
	}
	if k != statusCall {
		ctx = clientv3.WithRequireLeader(ctx) // without a leader, fail immediately instead of waiting
	}
	if err := at.auth.ensureToken(ctx, at.client); err != nil {
		return err
	}
	return at.auth.checkTokenError(call(ctx, at.client))
}

// errorClass describes how to handle an error from the etcd client.
type errorClass struct {
	sentinelErr    error // the matching Err* value of this package, or nil
	notApplied     bool  // the call was certainly not applied
	retryable      bool  // the call may succeed later or at another endpoint
	switchEndpoint bool  // the next call must use another endpoint
}

// proposalDroppedMessage is the error text that Raft returns during a leadership transfer.
const proposalDroppedMessage = "raft proposal dropped"

// learnerErrorMessage is the error text that a learner (non-voting member) returns.
var learnerErrorMessage = rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner)

func classifyError(err error) errorClass {
	s, _ := status.FromError(err)
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		s = status.New(known.Code(), known.Error())
	}
	switch {
	case errors.Is(err, errNotConnected):
		return errorClass{sentinelErr: ErrNoQuorum, notApplied: true, retryable: true, switchEndpoint: true}
	case errors.Is(err, errTokenInvalid):
		return errorClass{notApplied: true, retryable: true}
	case errors.Is(err, rpctypes.ErrNoSpace):
		return errorClass{sentinelErr: ErrNoSpace, notApplied: true}
	case errors.Is(err, rpctypes.ErrCompacted):
		return errorClass{sentinelErr: ErrCompacted, notApplied: true}
	case errors.Is(err, rpctypes.ErrNoLeader), strings.Contains(err.Error(), learnerErrorMessage):
		return errorClass{sentinelErr: ErrNoQuorum, notApplied: true, retryable: true, switchEndpoint: true}
	case errors.Is(err, rpctypes.ErrTooManyRequests), strings.Contains(err.Error(), proposalDroppedMessage):
		return errorClass{sentinelErr: ErrNoQuorum, notApplied: true, retryable: true}
	case errors.Is(err, ErrClosed):
		return errorClass{notApplied: true, switchEndpoint: true}
	case errors.Is(err, rpctypes.ErrStopped), errors.Is(err, clientv3.ErrNoAvailableEndpoints):
		return errorClass{sentinelErr: ErrClosed, switchEndpoint: true}
	case s.Code() == codes.Unavailable, s.Code() == codes.DeadlineExceeded, errors.Is(err, context.DeadlineExceeded):
		return errorClass{sentinelErr: ErrNoQuorum, retryable: true, switchEndpoint: true}
	case s.Code() == codes.Canceled, errors.Is(err, context.Canceled):
		return errorClass{}
	case s.Code() == codes.InvalidArgument, s.Code() == codes.PermissionDenied, s.Code() == codes.Unauthenticated,
		s.Code() == codes.ResourceExhausted:
		return errorClass{notApplied: true}
	}

	return errorClass{switchEndpoint: true}
}

// errNotConnected means that a call was not sent because there is no connection.
var errNotConnected = errors.New("no connection")

// connect waits for a connection to the endpoint before a call is sent. It waits for at most the
// remaining time divided by the number of endpoints. The etcd client alone would wait until the
// deadline, and the caller could not tell whether the call was sent. After a timeout, the
// connection attempt continues in the background for the next call.
func (e *Etcd) connect(ctx context.Context, to endpointClient) error {
	if e.isEmbedded {
		return nil
	}
	share := connectTimeout
	if end, ok := ctx.Deadline(); ok {
		share = min(share, time.Until(end)/time.Duration(len(e.endpoints)))
	}
	ctx, cancel := context.WithTimeout(ctx, share)
	defer cancel()
	conn := to.client.ActiveConnection()
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.Shutdown:
			return ErrClosed
		case connectivity.TransientFailure:
			return fmt.Errorf("%w to %s", errNotConnected, to.url)
		}
		conn.Connect()
		if !conn.WaitForStateChange(ctx, state) {
			return fmt.Errorf("%w to %s within %s", errNotConnected, to.url, share.Round(time.Millisecond))
		}
	}
}

// wrapError wraps err in the matching sentinel errors of this package, such as ErrNoQuorum and
// ErrOutcomeUnknown.
func (v errorClass) wrapError(ctx context.Context, k callKind, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	if v.sentinelErr != nil {
		err = fmt.Errorf("%w: %w", v.sentinelErr, err)
	}
	if k == writeCall && !v.notApplied {
		err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return err
}
