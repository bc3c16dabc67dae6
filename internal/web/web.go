// Package web implements the web UI for viewing and operating the cluster.
//
// All pages are rendered on the server, and a small script replaces the sections that change.
// Invariant: the UI calls the regular API as the logged-in user, so it allows nothing that the API
// would refuse.
package web

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/config/installed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Options configures the web UI. All fields are required unless their comment says otherwise.
type Options struct {
	// Public serves the health checks and metrics.
	Public        http.Handler
	API           *server.Server
	Authenticator *auth.Authenticator
	Now           func() time.Time
	Log           *slog.Logger
	// Provider enables single sign-on. If nil, users can log in only with tokens.
	Provider *OIDCProvider
	// MarkLongLived reports whether the request's connection may stay open for live updates.
	MarkLongLived func(*http.Request) bool
	// InstalledClusters lists the clusters on this host, so that the commands on the pages can select
	// this cluster. It is optional.
	InstalledClusters func() installed.Clusters
}

//go:embed pages/*.html
var pageFS embed.FS

// webUI is the handler of all pages.
type webUI struct {
	Options
	templates   map[pageLocale]func() *template.Template
	progress    *failoverProgress
	renderSlots chan struct{} // semaphore that limits concurrent page rendering
	// ssoSlots is a separate semaphore for requests that call the identity provider, so that a hung
	// provider does not block the other pages.
	ssoSlots chan struct{}

	renders          renderCache
	acknowledgements backgroundCache[[]api.Acknowledgement]
	localClusters    backgroundCache[installed.Clusters]
}

const (
	// maxConcurrentPages limits concurrent page rendering, so that the UI does not slow down the
	// agent.
	maxConcurrentPages = 4
	slotTimeout        = 2 * time.Second
)

// acquireSemaphore waits for a free slot and returns a function that releases it.
func acquireSemaphore(r *http.Request, slots chan struct{}) (done func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-r.Context().Done():
	case <-time.After(slotTimeout):
	}
	return func() {}, &api.Error{Status: http.StatusServiceUnavailable, Message: "too many concurrent requests", Hint: "try again"}
}

// Handler returns the handler for all network requests: health checks, the API and the web UI.
func Handler(o Options) http.Handler {
	s := newWebUI(o)
	s.progress = newFailoverProgress(o.API.Live, o.Now)

	mux := http.NewServeMux()
	mux.HandleFunc("/", s.serveHealthCheck)
	mux.HandleFunc("/cluster", s.serveStatus)
	mux.HandleFunc("/history", s.serveStatus)
	mux.Handle("/v1/", o.API.RemoteHandler(o.Authenticator.Authenticate))
	for pattern, page := range map[string]pageHandler{
		"GET /{$}":         {s.showCluster, auth.Anonymous},
		"GET /node":        {s.showNode, auth.Anonymous},
		"GET /switches":    {s.showFailoverHistory, auth.Anonymous},
		"GET /switch":      {s.showHistoryEntry, auth.Viewer},
		"GET /switch.svg":  {s.serveTimelineSVG, auth.Viewer},
		"GET /outage":      {s.showOutageEstimate, auth.Viewer},
		"GET /lost":        {s.showLostTxReports, auth.Viewer},
		"GET /lost-report": {s.showLostTxReport, auth.Operator},
		"GET /actions":     {s.showAuditLog, auth.Viewer},
		"GET /settings":    {s.showSettings, auth.Viewer},
		"GET /do":          {s.showConfirmation, auth.Operator},
		"POST /do":         {s.submitOperation, auth.Operator},
		"GET /login-link":  {s.showLoginLink, auth.Anonymous},
		"POST /login-link": {s.submitLoginLink, auth.Anonymous},
		"POST /take":       {s.acknowledgeCondition, auth.Operator},
		"POST /cancel":     {s.cancelScheduledRequest, auth.Operator},
	} {
		mux.HandleFunc(pattern, s.pageHTTPHandler(page, s.renderSlots))
	}
	mux.HandleFunc("GET /live", s.streamSections)
	s.registerCommonPages(mux)
	return mux
}

// newWebUI returns the pages of a cluster, or those of a fleet if o.API is nil.
func newWebUI(o Options) *webUI {
	s := &webUI{Options: o, renderSlots: make(chan struct{}, maxConcurrentPages), ssoSlots: make(chan struct{}, maxConcurrentPages)}
	s.templates = parseTemplates(s.addClusterToCommands)
	return s
}

// registerCommonPages adds the login and the static files, which a cluster and a fleet share.
func (s *webUI) registerCommonPages(mux *http.ServeMux) {
	for pattern, handle := range map[string]pageFunc{"GET /login": s.showLogin, "POST /login": s.submitLogin, "POST /logout": s.logOut} {
		mux.HandleFunc(pattern, s.pageHTTPHandler(pageHandler{handle, auth.Anonymous}, s.renderSlots))
	}
	mux.HandleFunc("GET /sso", s.pageHTTPHandler(pageHandler{s.startSSO, auth.Anonymous}, s.ssoSlots))
	mux.HandleFunc("GET /sso-back", s.pageHTTPHandler(pageHandler{s.handleSSOCallback, auth.Anonymous}, s.ssoSlots))
	mux.HandleFunc("GET /files/{name}", serveStatic)
}

// serveStatus passes a status request to the public handler with the caller's role. It needs no
// login, so a caller with invalid credentials is served as anonymous.
func (s *webUI) serveStatus(w http.ResponseWriter, r *http.Request) {
	if who, err := s.Authenticator.Authenticate(r); err == nil {
		r = r.WithContext(auth.WithPrincipal(r.Context(), who))
	}
	s.Public.ServeHTTP(w, r)
}

// serveHealthCheck serves the health checks. Checks from a load balancer carry no token and do not
// depend on authentication.
func (s *webUI) serveHealthCheck(w http.ResponseWriter, r *http.Request) {
	if _, hasToken := auth.BearerToken(r); hasToken {
		s.serveStatus(w, r)
		return
	}
	s.Public.ServeHTTP(w, r)
}

type pageFunc = func(http.ResponseWriter, *http.Request, *pageContext) error

// pageHandler is the handler of one page, with the minimum role that it requires.
type pageHandler struct {
	handle  pageFunc
	minRole auth.Role
}

// pageContext is the template data for one page request: the user, the language and the content.
type pageContext struct {
	Who auth.Principal
	pageLocale
	Secure  bool // True if the connection is secure enough for a login.
	Page    string
	IsFleet bool // True for the pages of `baton fleet serve`, which have no cluster and no API client.
	Cluster string
	Node    string
	// Theme is "light" or "dark" if the user has chosen one.
	Theme     string
	NowMillis int64        // the server's time, for relative times in the browser
	Live      *clusterView // the cluster's state; nil for a fleet

	// Only some pages use the following fields.
	selectedNode cluster.NodeName // the node whose details the page shows
	requestID    string           // the request whose result the user waits for
	View         any
	Error        *api.Error // the error to show
	SSO          bool       // True if single sign-on is configured.

	client *api.Client
}

// May reports whether the user has at least the given role. Templates use it to decide which
// controls to show.
func (v *pageContext) May(needed string) bool { return v.Who.Role.Allows(auth.Role(needed)) }

// StreamURL returns the URL of the event stream that updates the page.
func (v *pageContext) StreamURL() string {
	return "live?" + url.Values{"page": {v.Page}, "name": {string(v.selectedNode)}, "asked": {v.requestID}}.Encode()
}

// contentSecurityPolicy allows only resources served by this agent, and no inline scripts or styles.
// The only data URL is the tab's icon while the agent is unreachable.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

func setSecurityHeaders(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

func (s *webUI) pageHTTPHandler(p pageHandler, slots chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w)
		v, err := s.newPageContext(r)
		if v.client != nil {
			defer v.client.Close()
		}
		if err == nil {
			err = server.Authorize(v.Who, p.minRole)
		}
		if err == nil {
			var done func()
			done, err = acquireSemaphore(r, slots)
			defer done()
		}
		if err == nil {
			err = p.handle(w, r, v)
		}
		if err != nil {
			s.renderError(w, r, v, err)
		}
	}
}

func (s *webUI) newPageContext(r *http.Request) (*pageContext, error) {
	who, err := s.Authenticator.Authenticate(r)
	v := &pageContext{Who: who, pageLocale: pageLocale{Language: requestLanguage(r)}, Secure: s.Authenticator.IsSecure(r), SSO: s.Provider != nil}
	v.Theme, v.NowMillis = requestTheme(r), s.Now().UnixMilli()
	if v.IsFleet = s.API == nil; v.IsFleet {
		return v, err
	}
	if snap, ok := s.API.Live.Snapshot(); ok {
		v.Cluster, v.Node, v.Service = snap.Settings.Cluster, string(snap.Node), snap.Settings.Service
	}
	v.client = s.API.InProcessClientFor(who)
	return v, err
}

// requestTheme returns the color theme that the user has chosen, or "" to use the browser's
// preference.
func requestTheme(r *http.Request) string {
	if c, err := r.Cookie("baton-theme"); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}

// render writes a page. It renders into a buffer first, so that a template error does not produce a
// partial page.
func (s *webUI) render(w http.ResponseWriter, status int, name string, v *pageContext) error {
	v.Page = name
	if !v.IsFleet && v.Live == nil {
		v.Live = s.buildClusterView(v.Who.Role)
	}
	var b bytes.Buffer
	if err := s.templates[v.pageLocale]().ExecuteTemplate(&b, name+".html", v); err != nil {
		return fmt.Errorf("render the page %s: %w", name, err)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Language", v.Language)
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // A write error only means that the client has disconnected.
	return nil
}

// renderError shows an error and its hint. It shows the login page if the user is not
// authenticated.
func (s *webUI) renderError(w http.ResponseWriter, r *http.Request, v *pageContext, err error) {
	v.Error = toAPIError(err)
	auth.SetRetryAfter(w, err)
	if v.Error.Status >= http.StatusInternalServerError {
		s.Log.WarnContext(r.Context(), "failed to serve a page", "path", r.URL.Path, "err", err)
	}
	name := "error"
	if v.Error.Status == http.StatusUnauthorized && r.Method == http.MethodGet {
		name = "login"
	}
	if err := s.render(w, v.Error.Status, name, v); err != nil {
		http.Error(w, v.Error.Error(), v.Error.Status)
	}
}

func toAPIError(err error) *api.Error {
	var apiErr *api.Error
	var refusal *auth.AccessError
	switch {
	case errors.As(err, &apiErr):
		return apiErr
	case errors.As(err, &refusal):
		return &api.Error{Status: refusal.Status, Message: refusal.Message, Hint: refusal.Hint}
	}
	return &api.Error{Status: http.StatusInternalServerError, Message: err.Error()}
}
