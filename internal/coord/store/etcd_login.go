package store

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// login is the user as which one endpoint is asked: etcd gives a token for name and
// password, and wants it with every call. It implements credentials.PerRPCCredentials.
//
// (etcd's client does that too, but waits for the token before it exists, so that nobody
// could start while an endpoint is down.)
type login struct {
	user, password string

	mu    sync.Mutex
	token string
	open  bool // everybody is let in
}

// GetRequestMetadata is the token, for one call.
func (l *login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token == "" {
		return nil, nil
	}
	return map[string]string{rpctypes.TokenFieldNameGRPC: l.token}, nil
}

// RequireTransportSecurity is about endpoints with http://, which the configuration warns of.
func (l *login) RequireTransportSecurity() bool { return false }

// errLoggedOut says that a call was refused because its token counts no more.
var errLoggedOut = errors.New("etcd wants a new login")

// in gets a token if there is none.
func (l *login) in(ctx context.Context, c *clientv3.Client) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	has := l.token != "" || l.open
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
	l.open = off
	if !off {
		l.token = got.Token
	}
	return nil
}

// judged forgets a token that counts no more, and says so.
func (l *login) judged(err error) error {
	if l == nil || err == nil {
		return err
	}
	for _, old := range []error{rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrUserEmpty} {
		if errors.Is(err, old) || errors.Is(rpctypes.Error(err), old) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.token, l.open = "", false
			return fmt.Errorf("%w: %w", errLoggedOut, err)
		}
	}
	return err
}
