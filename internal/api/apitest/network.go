package apitest

import (
	"net/http"

	"github.com/baton-db/baton/internal/platform/auth"
)

// NetworkHandler returns the handler of the agent's TCP listener: the API, which requires a token,
// and the public routes.
func (c *Cluster) NetworkHandler() http.Handler {
	authenticator := &auth.Authenticator{Tokens: c.Server.Tokens, Now: c.Server.Now}
	mux := http.NewServeMux()
	mux.Handle("/v1/", c.Server.RemoteHandler(authenticator.Authenticate))
	mux.Handle("/", c.Server.Public)
	return mux
}
