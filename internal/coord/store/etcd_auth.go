package store

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// tokenAuth authenticates to one endpoint. etcd issues a token for a user name and password, and
// requires the token with every call. tokenAuth implements credentials.PerRPCCredentials.
//
// The etcd client has its own authentication, but its constructor waits for the token. The agent
// would then be unable to start while an endpoint is down.
type tokenAuth struct {
	user, password string

	mu           sync.Mutex
	token        string
	authDisabled bool // etcd requires no authentication
}

// GetRequestMetadata returns the token as metadata for one call.
func (l *tokenAuth) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token == "" {
		return nil, nil
	}
	return map[string]string{rpctypes.TokenFieldNameGRPC: l.token}, nil
}

// RequireTransportSecurity returns false to allow http:// endpoints. Configuration validation warns
// about them.
func (l *tokenAuth) RequireTransportSecurity() bool { return false }

// errTokenInvalid means that etcd rejected a call because its token is no longer valid.
var errTokenInvalid = errors.New("the etcd authentication token is no longer valid")

// ensureToken authenticates to etcd if there is no token yet.
func (l *tokenAuth) ensureToken(ctx context.Context, c *clientv3.Client) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	has := l.token != "" || l.authDisabled
	l.mu.Unlock()
	if has {
		return nil
	}

	got, err := c.Authenticate(ctx, l.user, l.password)
	off := errors.Is(err, rpctypes.ErrAuthNotEnabled)
	if err != nil && !off {
		return fmt.Errorf("log in to etcd as %s: %w", l.user, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.authDisabled = off
	if !off {
		l.token = got.Token
	}
	return nil
}

// checkTokenError discards the token if err shows that it is no longer valid, and then wraps err in
// errTokenInvalid.
func (l *tokenAuth) checkTokenError(err error) error {
	if l == nil || err == nil {
		return err
	}
	for _, old := range []error{rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrUserEmpty} {
		if errors.Is(err, old) || errors.Is(rpctypes.Error(err), old) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.token, l.authDisabled = "", false
			return fmt.Errorf("%w: %w", errTokenInvalid, err)
		}
	}
	return err
}
