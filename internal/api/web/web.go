// Package web shows the cluster in a browser, and lets people steer it there.
//
// Every page is made on the server; a script of a few lines swaps in what has changed. The
// rule that must not be broken: it asks the same API as everybody else, as the person who
// looks, so that nobody can do here what they could not do there.
package web

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Options are what the page needs. All fields are.
type Options struct {
	// Public answers load balancers and Prometheus, as ever.
	Public http.Handler
	API    *api.Server
	Door   *auth.Authenticator
	Now    func() time.Time
	Log    *slog.Logger
	// Provider knows people by name; nil: they log in with tokens alone.
	Provider *Provider
	// Stay asks whether one more connection may stay open for as long as somebody looks.
	Stay func(*http.Request) bool
}

//go:embed pages/*.html
var pages embed.FS

//go:embed files/page.css files/page.js files/icon.svg
var files embed.FS

// site is the handler of all pages.
type site struct {
	Options
	pages map[string]*template.Template // by language
	film  *film
	turns chan struct{} // held by those for whom a page is made
	// errands are held by those for whom the provider of logins is asked: it may hang, and
	// the pages are needed all the same.
	errands chan struct{}
}

const (
	// mostTurns is for how many pages are made at a time: an agent has more to do.
	mostTurns = 4
	turnWait  = 2 * time.Second
)

// turn waits until a page may be made.
func turn(r *http.Request, turns chan struct{}) (done func(), err error) {
	select {
	case turns <- struct{}{}:
		return func() { <-turns }, nil
	case <-r.Context().Done():
	case <-time.After(turnWait):
	}
	return func() {}, &api.Error{Status: http.StatusServiceUnavailable, Message: "too many ask at once", Hint: "try again"}
}

// Handler answers everything that is asked over the network: checks, the API, and pages.
func Handler(o Options) http.Handler {
	s := &site{Options: o, pages: templates(), turns: make(chan struct{}, mostTurns),
		errands: make(chan struct{}, mostTurns)}
	s.film = newFilm(o.API.Live, o.Now)

	mux := http.NewServeMux()
	mux.HandleFunc("/", s.check)
	mux.HandleFunc("/cluster", s.status)
	mux.HandleFunc("/history", s.status)
	mux.Handle("/v1/", o.API.RemoteHandler(o.Door.Authenticate))
	for pattern, page := range map[string]page{
		"GET /{$}":         {s.cluster, auth.Anonymous},
		"GET /switches":    {s.switches, auth.Anonymous},
		"GET /switch":      {s.oneSwitch, auth.Viewer},
		"GET /switch.svg":  {s.picture, auth.Viewer},
		"GET /outage":      {s.outage, auth.Viewer},
		"GET /lost":        {s.lost, auth.Viewer},
		"GET /lost-report": {s.lostReport, auth.Operator},
		"GET /actions":     {s.actions, auth.Viewer},
		"GET /settings":    {s.settings, auth.Viewer},
		"GET /do":          {s.plan, auth.Operator},
		"POST /do":         {s.do, auth.Operator},
		"POST /take":       {s.take, auth.Operator},
		"POST /cancel":     {s.cancel, auth.Operator},
		"GET /login":       {s.login, auth.Anonymous},
		"POST /login":      {s.logIn, auth.Anonymous},
		"POST /logout":     {s.logOut, auth.Anonymous},
	} {
		mux.HandleFunc(pattern, s.show(page, s.turns))
	}
	mux.HandleFunc("GET /sso", s.show(page{s.sso, auth.Anonymous}, s.errands))
	mux.HandleFunc("GET /sso-back", s.show(page{s.ssoBack, auth.Anonymous}, s.errands))
	mux.HandleFunc("GET /live", s.live)
	mux.HandleFunc("GET /files/{name}", s.file)
	return mux
}

// status passes a status request on with the caller's role. It needs no login, so a caller whose
// credentials are refused is served as anonymous.
func (s *site) status(w http.ResponseWriter, r *http.Request) {
	if who, err := s.Door.Authenticate(r); err == nil {
		r = r.WithContext(auth.WithPrincipal(r.Context(), who))
	}
	s.Public.ServeHTTP(w, r)
}

// check serves the health checks. Those of a load balancer, which sends no token, do not
// depend on authentication.
func (s *site) check(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		s.status(w, r)
		return
	}
	s.Public.ServeHTTP(w, r)
}

// page answers one address.
type page struct {
	answer func(http.ResponseWriter, *http.Request, *visit) error
	needs  auth.Role
}

// visit is one look at a page: who looks, in which language, and what they see.
type visit struct {
	Who      auth.Principal
	Language string
	Secure   bool // logins can be sent without everybody reading along
	Page     string
	Cluster  string
	Node     string

	// Of single pages.
	View any
	Said *api.Error // what went wrong
	SSO  bool       // there is a provider of logins

	client *api.Client
}

// May is for templates: whether to offer what needs a role.
func (v *visit) May(needed string) bool { return v.Who.Role.Allows(auth.Role(needed)) }

// policy lets a page load nothing but what this agent serves, and run no text as a program.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

func protect(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

func (s *site) show(p page, turns chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		protect(w)
		v, err := s.visit(r)
		if err == nil {
			defer v.client.Close()
			err = api.Authorize(v.Who, p.needs)
		}
		if err == nil {
			var done func()
			done, err = turn(r, turns)
			defer done()
		}
		if err == nil {
			err = p.answer(w, r, v)
		}
		if err != nil {
			s.sorry(w, r, v, err)
		}
	}
}

func (s *site) visit(r *http.Request) (*visit, error) {
	who, err := s.Door.Authenticate(r)
	v := &visit{Who: who, Language: languageOf(r), Secure: s.Door.IsSecure(r), SSO: s.Provider != nil}
	if snap, ok := s.API.Live.Snapshot(); ok {
		v.Cluster, v.Node = snap.Settings.Cluster, string(snap.Node)
	}
	v.client = s.API.As(who)
	return v, err
}

// render writes a page. It is made whole first, so that a mistake leaves no half of one.
func (s *site) render(w http.ResponseWriter, status int, name string, v *visit) error {
	v.Page = name
	var b bytes.Buffer
	if err := s.pages[v.Language].ExecuteTemplate(&b, name+".html", v); err != nil {
		return fmt.Errorf("make the page %s: %w", name, err)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Language", v.Language)
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // whoever asked has hung up: nobody to tell
	return nil
}

// sorry says what went wrong, and what would be right.
func (s *site) sorry(w http.ResponseWriter, r *http.Request, v *visit, err error) {
	v.Said = errorOf(err)
	if v.Said.Status >= http.StatusInternalServerError {
		s.Log.WarnContext(r.Context(), "page", "path", r.URL.Path, "err", err)
	}
	name := "sorry"
	if v.Said.Status == http.StatusUnauthorized && r.Method == http.MethodGet {
		name = "login"
	}
	if err := s.render(w, v.Said.Status, name, v); err != nil {
		http.Error(w, v.Said.Error(), v.Said.Status)
	}
}

func errorOf(err error) *api.Error {
	var known *api.Error
	var refusal *auth.AccessError
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &refusal):
		return &api.Error{Status: refusal.Status, Message: refusal.Message, Hint: refusal.Hint}
	}
	return &api.Error{Status: http.StatusInternalServerError, Message: err.Error()}
}

// file serves the style sheet, the script and the icon.
func (s *site) file(w http.ResponseWriter, r *http.Request) {
	protect(w)
	w.Header().Set("Cache-Control", "max-age=3600")
	http.ServeFileFS(w, r, files, "files/"+r.PathValue("name"))
}
