package web

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Provider is who knows the people of a company (OpenID Connect), and what they may do here.
type Provider struct {
	Issuer, ClientID, SecretFile string
	// URL is this page's own address as browsers know it, which the provider sends them
	// back to.
	URL string
	// Claim is what lists somebody's groups, and Roles what each may do; "*" is everybody.
	Claim string
	Roles map[string]auth.Role

	mu    sync.Mutex
	known *oidc.Provider
}

const (
	// errand is the cookie of somebody who is on the way to the provider and back.
	errand = "baton-errand"
	// errandFor is how long that may take.
	errandFor = 10 * time.Minute
	// providerFor is how long the provider may take for one answer.
	providerFor = 5 * time.Second
)

// connect asks the provider what it can do, once.
func (p *Provider) connect(ctx context.Context) (*oidc.Provider, oauth2.Config, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil {
		known, err := oidc.NewProvider(ctx, p.Issuer)
		if err != nil {
			return nil, oauth2.Config{}, &api.Error{Status: http.StatusBadGateway,
				Message: fmt.Sprintf("the provider of logins does not answer: %v", err), Hint: "log in with a token, or see http.login.issuer"}
		}
		p.known = known
	}
	secret, err := os.ReadFile(p.SecretFile)
	if err != nil {
		return nil, oauth2.Config{}, fmt.Errorf("read http.login.secret_file: %w", err)
	}
	return p.known, oauth2.Config{ClientID: p.ClientID, ClientSecret: strings.TrimSpace(string(secret)), Endpoint: p.known.Endpoint(),
		RedirectURL: p.page("sso-back"), Scopes: scopes(p.known)}, nil
}

// page is the address of one of this site's pages, as browsers know it.
func (p *Provider) page(name string) string { return strings.TrimSuffix(p.URL, "/") + "/" + name }

// scopes are what somebody is asked to tell of themselves. Many providers refuse a login that
// asks for groups if they have no such scope: they tell of groups without it.
func scopes(p *oidc.Provider) []string {
	wanted := []string{oidc.ScopeOpenID, "profile", "email", "groups"}
	var has struct {
		Scopes []string `json:"scopes_supported"`
	}
	if err := p.Claims(&has); err != nil || len(has.Scopes) == 0 {
		return wanted
	}
	return slices.DeleteFunc(wanted, func(s string) bool { return s != oidc.ScopeOpenID && !slices.Contains(has.Scopes, s) })
}

// sso sends a browser to the provider.
func (s *site) sso(w http.ResponseWriter, r *http.Request, v *visit) error {
	if s.Provider == nil {
		return &api.Error{Status: http.StatusNotFound, Message: "no provider of logins is configured", Hint: "log in with a token"}
	}
	// The provider sends everybody back to one address, and only there the browser shows the
	// cookie that it got there. A proxy may hide which address that is, so this is done once.
	if (!v.Secure || !s.Provider.at(r.Host)) && r.FormValue("moved") == "" {
		goTo(w, s.Provider.page("sso?moved=yes"))
		return nil
	}
	if !v.Secure {
		return &api.Error{Status: http.StatusForbidden, Message: "this connection is not encrypted, so nobody can log in here",
			Hint: "give http.login.url an address with https"}
	}
	ctx, cancel := context.WithTimeout(r.Context(), providerFor)
	defer cancel()
	_, c, err := s.Provider.connect(ctx)
	if err != nil {
		return err
	}
	state, nonce, verifier := rand.Text(), rand.Text(), oauth2.GenerateVerifier()
	// It has to come along when the provider sends the browser back, so it is not strict.
	http.SetCookie(w, &http.Cookie{Name: errand, Value: strings.Join([]string{state, nonce, verifier}, "."), HttpOnly: true,
		Secure: true, SameSite: http.SameSiteLaxMode, MaxAge: int(errandFor.Seconds())})
	goTo(w, c.AuthCodeURL(state, oidc.Nonce(nonce), oauth2.S256ChallengeOption(verifier)))
	return nil
}

// at reports whether that is the host of the page's own address.
func (p *Provider) at(host string) bool {
	own, err := url.Parse(p.URL)
	return err == nil && strings.EqualFold(own.Host, host)
}

// claims are what the provider says of somebody.
type claims map[string]any

// name is how the list of actions calls them.
func (c claims) name() string {
	// Some providers write the truth as a text.
	if mail, _ := c["email"].(string); mail != "" && fmt.Sprint(c["email_verified"]) == "true" {
		return mail
	}
	if name, _ := c["preferred_username"].(string); name != "" {
		return name
	}
	subject, _ := c["sub"].(string)
	return subject
}

// ssoBack takes in somebody whom the provider sends back.
func (s *site) ssoBack(w http.ResponseWriter, r *http.Request, v *visit) error {
	refused := func(format string, args ...any) error {
		return &api.Error{Status: http.StatusForbidden, Message: fmt.Sprintf(format, args...), Hint: "log in once more"}
	}
	if s.Provider == nil {
		return refused("no provider of logins is configured")
	}
	cookie, err := r.Cookie(errand)
	if err != nil {
		return refused("this browser did not ask for a login, or more than %s ago", errandFor)
	}
	http.SetCookie(w, &http.Cookie{Name: errand, MaxAge: -1, HttpOnly: true, Secure: true})
	kept := strings.Split(cookie.Value, ".")
	if len(kept) != 3 || r.FormValue("state") != kept[0] {
		return refused("this answer belongs to another login")
	}
	if why := r.FormValue("error"); why != "" {
		return refused("the provider of logins refused: %s %s", why, r.FormValue("error_description"))
	}

	ctx, cancel := context.WithTimeout(r.Context(), 2*providerFor)
	defer cancel()
	who, role, err := s.ask(ctx, r.FormValue("code"), kept[1], kept[2])
	if err != nil {
		return refused("%v", err)
	}
	if role == auth.Anonymous {
		return refused("%s is in no group that may look at this cluster (http.login.roles)", who)
	}
	if err := s.remember(w, r, who, role, ""); err != nil {
		return err
	}
	// The browser keeps the new cookie back while another site's link is being followed, so
	// the next page is asked for by this one.
	return s.render(w, http.StatusOK, "welcome", v)
}

// ask changes the code for who it is, and what they may do.
func (s *site) ask(ctx context.Context, code, nonce, verifier string) (string, auth.Role, error) {
	p := s.Provider
	known, c, err := p.connect(ctx)
	if err != nil {
		return "", auth.Anonymous, err
	}
	token, err := c.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	if err != nil {
		return "", auth.Anonymous, fmt.Errorf("the provider of logins does not know this login: %s",
			redact.Secrets(err.Error(), []string{c.ClientSecret})) // its answer may repeat the request
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := known.Verifier(&oidc.Config{ClientID: p.ClientID, Now: s.Now}).Verify(ctx, raw)
	var old *oidc.TokenExpiredError
	if errors.As(err, &old) {
		return "", auth.Anonymous, fmt.Errorf("the provider's word was good until %s, and this host's clock says %s: one of the two clocks is wrong",
			old.Expiry.UTC().Format(time.DateTime), s.Now().UTC().Format(time.DateTime))
	}
	if err != nil {
		return "", auth.Anonymous, fmt.Errorf("the provider's word cannot be believed: %w", err)
	}
	if id.Nonce != nonce {
		return "", auth.Anonymous, errors.New("the provider's word is for another login")
	}
	said := claims{}
	if err := id.Claims(&said); err != nil {
		return "", auth.Anonymous, fmt.Errorf("read the provider's word: %w", err)
	}

	// Many say in that word only who it is, and the rest to whoever asks for it.
	if (said[p.Claim] == nil || said["email"] == nil) && known.UserInfoEndpoint() != "" {
		if err := more(ctx, known, token, said); err != nil {
			s.Log.WarnContext(ctx, "the provider of logins tells no more of somebody", "who", said.name(), "err", err)
		}
	}
	return said.name(), p.role(said[p.Claim]), nil
}

// more adds what the provider tells of the same person besides.
func more(ctx context.Context, known *oidc.Provider, token *oauth2.Token, said claims) error {
	info, err := known.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return fmt.Errorf("ask for it: %w", err)
	}
	if info.Subject != said["sub"] {
		return fmt.Errorf("it is about %q", info.Subject)
	}
	besides := claims{}
	if err := info.Claims(&besides); err != nil {
		return fmt.Errorf("read it: %w", err)
	}
	for name, value := range besides {
		if said[name] == nil {
			said[name] = value
		}
	}
	return nil
}

// role is the best one that somebody's groups give.
func (p *Provider) role(groups any) auth.Role {
	names := []string{"*"}
	switch groups := groups.(type) {
	case string:
		names = append(names, groups)
	case []any:
		for _, g := range groups {
			names = append(names, fmt.Sprint(g))
		}
	}
	best := auth.Anonymous
	for group, role := range p.Roles {
		if slices.Contains(names, group) && role.Allows(best) {
			best = role
		}
	}
	return best
}
