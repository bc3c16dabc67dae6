package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/baton-db/baton/internal/platform/auth"
)

// CreateTokenRequest is the body of POST /v1/tokens.
type CreateTokenRequest struct {
	Name string    `json:"name"`
	Role auth.Role `json:"role"`
	// ValidFor is the token's lifetime, such as 2160h. If empty, the token is valid until it is
	// revoked.
	ValidFor string `json:"lasts,omitempty"`
}

// IssuedToken is a new token with its secret. The secret cannot be retrieved again later.
type IssuedToken struct {
	Token string `json:"token"`
	TokenInfo
}

// TokenInfo describes a token without its secret.
type TokenInfo struct {
	Name    string    `json:"name"`
	Role    auth.Role `json:"role"`
	By      string    `json:"by"`
	Created string    `json:"created"`
	Expires string    `json:"expires,omitempty"`
	Expired bool      `json:"expired,omitempty"`
}

func (s *Server) newTokenInfo(t auth.Token) TokenInfo {
	return TokenInfo{Name: t.Name, Role: t.Role, By: t.By, Created: t.Created, Expires: t.Expires, Expired: t.IsExpired(s.Now())}
}

func (s *Server) listTokens(ctx context.Context) ([]TokenInfo, error) {
	all, err := s.Tokens.Tokens(ctx)
	if err != nil {
		return nil, storeUnavailableError(err)
	}
	list := []TokenInfo{}
	for _, t := range all {
		list = append(list, s.newTokenInfo(t))
	}
	return list, nil
}

func storeUnavailableError(err error) error {
	return &Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "see `baton status`"}
}

func (s *Server) addToken(w http.ResponseWriter, r *http.Request) error {
	var req CreateTokenRequest
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&req); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Hint: `send for example {"name": "ci", "role": "operator", "lasts": "2160h"}`}
	}
	var validFor time.Duration
	if req.ValidFor != "" {
		var err error
		if validFor, err = time.ParseDuration(req.ValidFor); err != nil || validFor <= 0 {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("invalid duration %q", req.ValidFor),
				Hint: "use a value such as 2160h, or omit it"}
		}
	}

	secret, t, err := s.Tokens.Add(r.Context(), req.Name, req.Role, auth.PrincipalFromContext(r.Context()).Name, validFor)
	switch {
	case errors.Is(err, auth.ErrTokenExists):
		return &Error{Status: http.StatusConflict, Message: err.Error(), Hint: "revoke it first, or choose another name"}
	case t.Name == "" && err != nil:
		return &Error{Status: http.StatusBadRequest, Message: err.Error()}
	case err != nil:
		return storeUnavailableError(err)
	}
	return writeJSON(w, http.StatusCreated, IssuedToken{Token: secret, TokenInfo: s.newTokenInfo(t)})
}

func (s *Server) revokeToken(w http.ResponseWriter, r *http.Request) error {
	switch err := s.Tokens.Revoke(r.Context(), r.PathValue("name")); {
	case errors.Is(err, auth.ErrTokenNotFound):
		return &Error{Status: http.StatusNotFound, Message: err.Error(), Hint: "`baton token` lists the existing tokens"}
	case err != nil:
		return storeUnavailableError(err)
	}
	return writeJSON(w, http.StatusOK, struct{}{})
}

// Tokens lists the tokens of the cluster.
func (c *Client) Tokens(ctx context.Context) ([]TokenInfo, error) {
	return get[[]TokenInfo](ctx, c, "/v1/tokens")
}

// AddToken creates a token.
func (c *Client) AddToken(ctx context.Context, t CreateTokenRequest) (IssuedToken, error) {
	return post[IssuedToken](ctx, c, "/v1/tokens", t)
}

// RevokeToken revokes a token.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	_, err := requestJSON[struct{}](ctx, c, http.MethodDelete, "/v1/tokens/"+url.PathEscape(name), nil)
	return err
}
