package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

func (s *Server) newTokenInfo(t auth.Token) api.TokenInfo {
	return api.TokenInfo{Name: t.Name, Role: t.Role, By: t.By, Created: t.Created, Expires: t.Expires, Expired: t.IsExpired(s.Now())}
}

func (s *Server) listTokens(ctx context.Context) ([]api.TokenInfo, error) {
	all, err := s.Tokens.Tokens(ctx)
	if err != nil {
		return nil, storeUnavailableError(err)
	}
	list := []api.TokenInfo{}
	for _, t := range all {
		list = append(list, s.newTokenInfo(t))
	}
	return list, nil
}

func storeUnavailableError(err error) error {
	return &api.Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "see `baton status`", IsStoreFailure: true}
}

func (s *Server) addToken(w http.ResponseWriter, r *http.Request) error {
	var req api.CreateTokenRequest
	if err := decodeBody(w, r, api.MaxBody, &req, `{"name": "ci", "role": "operator", "lasts": "2160h"}`); err != nil {
		return err
	}
	// Limit the length of the values, because they are not validated yet.
	what := fmt.Sprintf("create the token %.64s with the role %.16s", req.Name, req.Role)
	if req.ValidFor != "" {
		what += fmt.Sprintf(", valid for %.32s", req.ValidFor)
	}
	a := s.auditActionStart(r, auth.Action{What: what})
	err := s.issueToken(w, r, req)
	s.auditActionResult(r.Context(), a, err)
	return err
}

func (s *Server) issueToken(w http.ResponseWriter, r *http.Request, req api.CreateTokenRequest) error {
	var validFor time.Duration
	if req.ValidFor != "" {
		var err error
		if validFor, err = time.ParseDuration(req.ValidFor); err != nil || validFor <= 0 {
			return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("invalid duration %q", req.ValidFor),
				Hint: "use a value such as 2160h, or omit it"}
		}
	}

	var secret string
	var t auth.Token
	var err error
	if by := auth.PrincipalFromContext(r.Context()).Name; req.Hash == "" {
		secret, t, err = s.Tokens.Add(r.Context(), req.Name, req.Role, by, validFor)
	} else {
		t, err = s.Tokens.AddWithSecretHash(r.Context(), req.Name, req.Role, by, validFor, req.Hash)
	}
	switch {
	case errors.Is(err, auth.ErrSecretInUse):
		return &api.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "revoke it first"}
	case errors.Is(err, auth.ErrTokenExists):
		return &api.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "revoke it first, or choose another name"}
	case t.Name == "" && err != nil:
		return &api.Error{Status: http.StatusBadRequest, Message: err.Error()}
	case err != nil:
		return storeUnavailableError(err)
	}
	return writeJSON(w, http.StatusCreated, api.IssuedToken{Token: secret, TokenInfo: s.newTokenInfo(t)})
}

func (s *Server) revokeToken(w http.ResponseWriter, r *http.Request) error {
	switch err := s.Tokens.Revoke(r.Context(), r.PathValue("name")); {
	case errors.Is(err, auth.ErrTokenNotFound):
		return &api.Error{Status: http.StatusNotFound, Message: err.Error(), Hint: "`baton token` lists the existing tokens"}
	case err != nil:
		return storeUnavailableError(err)
	}
	cancelled, err := s.cancelRequestsOfToken(r, r.PathValue("name"))
	if err != nil {
		return &api.Error{Status: http.StatusServiceUnavailable,
			Message: fmt.Sprintf("the token is revoked, but its scheduled operations may still run: %v", err),
			Hint:    "check `baton planned`, and cancel them"}
	}
	return writeJSON(w, http.StatusOK, api.RevokedToken{Cancelled: cancelled})
}
