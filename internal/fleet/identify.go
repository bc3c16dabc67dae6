package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

// ErrTokenRefused means that a cluster does not accept a user's token.
var ErrTokenRefused = errors.New("the token is unknown, revoked or expired")

// IdentifyTokenOwner asks the cluster's agents which user owns the token with the given secret. It
// returns ErrTokenRefused if an agent rejects the token, and another error if no agent could check
// the token.
func (c *Cluster) IdentifyTokenOwner(ctx context.Context, secret string) (auth.Principal, error) {
	err := c.err
	if err == nil {
		err = fmt.Errorf("cluster %s has no https address, and a socket does not check tokens", c.Name)
	}
	c.mu.Lock()
	first := c.preferred
	c.mu.Unlock()
	for i := range c.agents {
		a := c.agents[(first+i)%len(c.agents)]
		if isSocket(a.address) {
			continue
		}
		var who auth.Principal
		callCtx, cancel := context.WithTimeout(ctx, c.timeout)
		who, err = a.client.WithToken(secret).CurrentUser(callCtx)
		cancel()
		refusal, _ := errors.AsType[*api.Error](err)
		switch {
		case err == nil && who.Method == auth.MethodToken:
			return who, nil
		case err == nil, refusal != nil && refusal.Status == http.StatusUnauthorized:
			return auth.Principal{}, ErrTokenRefused
		}
	}
	return auth.Principal{}, err
}
