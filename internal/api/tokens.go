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

// NewToken is the body of POST /v1/tokens.
type NewToken struct {
	Name string    `json:"name"`
	Role auth.Role `json:"role"`
	// Lasts is for how long it is good, such as 2160h; empty: until it is revoked.
	Lasts string `json:"lasts,omitempty"`
}

// GivenToken is a new token. Nobody can see it again.
type GivenToken struct {
	Token string `json:"token"`
	TokenInfo
}

// TokenInfo is what may be seen of a token.
type TokenInfo struct {
	Name    string    `json:"name"`
	Role    auth.Role `json:"role"`
	By      string    `json:"by"`
	Created string    `json:"created"`
	Expires string    `json:"expires,omitempty"`
	Expired bool      `json:"expired,omitempty"`
}

func (s *Server) infoOf(t auth.Token) TokenInfo {
	return TokenInfo{Name: t.Name, Role: t.Role, By: t.By, Created: t.Created, Expires: t.Expires, Expired: t.IsExpired(s.Now())}
}

func (s *Server) tokens(ctx context.Context) ([]TokenInfo, error) {
	all, err := s.Book.Tokens(ctx)
	if err != nil {
		return nil, silent(err)
	}
	list := []TokenInfo{}
	for _, t := range all {
		list = append(list, s.infoOf(t))
	}
	return list, nil
}

func silent(err error) error {
	return &Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Mend: "see `baton status`"}
}

func (s *Server) addToken(w http.ResponseWriter, r *http.Request) error {
	var asked NewToken
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&asked); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Mend: `send for example {"name": "ci", "role": "operator", "lasts": "2160h"}`}
	}
	var lasts time.Duration
	if asked.Lasts != "" {
		var err error
		if lasts, err = time.ParseDuration(asked.Lasts); err != nil || lasts <= 0 {
			return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is no length of time", asked.Lasts),
				Mend: "write it as 2160h, or leave it out"}
		}
	}

	secret, t, err := s.Book.Add(r.Context(), asked.Name, asked.Role, auth.PrincipalFromContext(r.Context()).Name, lasts)
	switch {
	case errors.Is(err, auth.ErrTokenExists):
		return &Error{Status: http.StatusConflict, Message: err.Error(), Mend: "revoke it first, or take another name"}
	case t.Name == "" && err != nil:
		return &Error{Status: http.StatusBadRequest, Message: err.Error()}
	case err != nil:
		return silent(err)
	}
	return reply(w, http.StatusCreated, GivenToken{Token: secret, TokenInfo: s.infoOf(t)})
}

func (s *Server) revokeToken(w http.ResponseWriter, r *http.Request) error {
	switch err := s.Book.Revoke(r.Context(), r.PathValue("name")); {
	case errors.Is(err, auth.ErrTokenNotFound):
		return &Error{Status: http.StatusNotFound, Message: err.Error(), Mend: "`baton token` lists those there are"}
	case err != nil:
		return silent(err)
	}
	return reply(w, http.StatusOK, struct{}{})
}

// Tokens lists the tokens of the cluster.
func (c *Client) Tokens(ctx context.Context) ([]TokenInfo, error) {
	return get[[]TokenInfo](ctx, c, "/v1/tokens")
}

// AddToken makes a token.
func (c *Client) AddToken(ctx context.Context, t NewToken) (GivenToken, error) {
	return post[GivenToken](ctx, c, "/v1/tokens", t)
}

// RevokeToken ends one.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	_, err := answer[struct{}](ctx, c, http.MethodDelete, "/v1/tokens/"+url.PathEscape(name), nil)
	return err
}
