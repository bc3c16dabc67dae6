package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/catalogue"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/platform/auth"
)

// FleetOptions configures the page and the API of a fleet.
type FleetOptions struct {
	Monitor       *fleet.Monitor
	Authenticator *auth.Authenticator
	Log           *slog.Logger
	Provider      *OIDCProvider // If nil, users can log in only with tokens.
	// RequireLogin refuses anonymous users. If it is false, they see the list of clusters without
	// free text.
	RequireLogin bool
	// CatalogueError returns why the catalogue table is not current. It is nil if there is no table.
	CatalogueError func() error
}

// fleetUI is the handler of the fleet's page and API. It shares the login pages with the web UI of a
// cluster.
type fleetUI struct {
	*webUI
	monitor        *fleet.Monitor
	catalogueError func() error
}

// FleetHandler returns the handler of `baton fleet serve`. As on an agent, the page and the routes for
// monitoring need no login, and the routes under /v1 need the role viewer. No route changes a cluster.
func FleetHandler(o FleetOptions) http.Handler {
	s := &fleetUI{webUI: newWebUI(Options{Authenticator: o.Authenticator, Now: time.Now, Log: o.Log, Provider: o.Provider}),
		monitor: o.Monitor, catalogueError: o.CatalogueError}
	listRole := auth.Anonymous
	if o.RequireLogin {
		listRole = auth.Viewer
	}
	mux := http.NewServeMux()
	s.registerCommonPages(mux)
	mux.HandleFunc("GET /{$}", s.pageHTTPHandler(pageHandler{s.showFleet, listRole}, s.renderSlots))
	mux.HandleFunc("GET /clusters", s.wrapJSON(listRole, s.listClusters))
	mux.HandleFunc("GET /targets", s.wrapJSON(listRole, s.listPrometheusTargets))
	mux.HandleFunc("GET /v1/clusters", s.wrapJSON(auth.Viewer, s.listClusters))
	mux.HandleFunc("GET /v1/catalogue", s.wrapJSON(auth.Viewer, s.listCatalogue))
	mux.HandleFunc("GET /health", s.serveHealth)
	return mux
}

// wrapJSON returns a handler that authorizes the caller and responds with the document that get returns.
func (s *fleetUI) wrapJSON(minRole auth.Role, get func(fleet.Filter, auth.Role) (any, error)) http.HandlerFunc {
	fetch := func(r *http.Request) (any, error) {
		who, err := s.Authenticator.Authenticate(r)
		if err == nil {
			err = server.Authorize(who, minRole)
		}
		if err != nil {
			return nil, err
		}
		filter, err := parseFleetFilter(r)
		if err != nil {
			return nil, err
		}
		done, err := acquireSemaphore(r, s.renderSlots)
		defer done()
		if err != nil {
			return nil, err
		}
		return get(filter, who.Role)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w)
		w.Header().Set("Content-Type", "application/json")
		document, err := fetch(r)
		if err != nil {
			document = toAPIError(err)
			auth.SetRetryAfter(w, err)
			w.WriteHeader(toAPIError(err).Status)
		}
		_ = json.NewEncoder(w).Encode(document) // A write error only means that the client has disconnected.
	}
}

// parseFleetFilter returns the cluster filter in a request's query. It accepts empty values,
// because the page's form sends them.
func parseFleetFilter(r *http.Request) (fleet.Filter, error) {
	query := r.URL.Query()
	for name, values := range query {
		if !slices.Contains([]string{"cluster", "search", "label", "site", "host"}, name) {
			return fleet.Filter{}, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("unknown parameter %q", name),
				Hint: "use cluster=NAME, search=TEXT, site=NAME, host=ADDRESS or label=NAME=VALUE"}
		}
		query[name] = slices.DeleteFunc(values, func(v string) bool { return v == "" })
	}
	filter, err := fleet.ParseFilter(query["cluster"], query["label"], query.Get("site"), query.Get("host"))
	if err != nil {
		return fleet.Filter{}, &api.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}
	filter.Search = strings.TrimSpace(query.Get("search"))
	return filter, nil
}

// fleetDocument is the response of GET /v1/clusters.
type fleetDocument struct {
	fleet.StatusReport
	// SourceError is set while the fleet file is invalid. The clusters are then those of its last valid
	// version.
	SourceError string `json:"source_error,omitempty"`
	// CatalogueError is set while the catalogue table cannot be written.
	CatalogueError string `json:"catalogue_error,omitempty"`
}

func (s *fleetUI) buildDocument(filter fleet.Filter, role auth.Role) fleetDocument {
	view := s.monitor.View(s.Now())
	selected := filter.Select(view.Observations)
	filter.Host = cmp.Or(filter.Host, view.Filter.Host) // The report marks the clusters for which a host cannot be evaluated.
	d := fleetDocument{StatusReport: fleet.NewReport(selected, filter)}
	if view.ListErr != nil {
		d.SourceError = view.ListErr.Error()
	}
	if s.catalogueError != nil {
		if err := s.catalogueError(); err != nil {
			d.CatalogueError = err.Error()
		}
	}
	d.SourceError, d.CatalogueError = api.RedactForRole(role, d.SourceError), api.RedactForRole(role, d.CatalogueError)
	for i, c := range d.Clusters {
		d.Clusters[i].Attention, d.Clusters[i].Problems = api.RedactForRole(role, c.Attention), api.RedactForRole(role, c.Problems)
	}
	return d
}

func (s *fleetUI) listClusters(filter fleet.Filter, role auth.Role) (any, error) {
	return s.buildDocument(filter, role), nil
}

func (s *fleetUI) listCatalogue(filter fleet.Filter, _ auth.Role) (any, error) {
	return catalogue.BuildRows(filter.Select(s.monitor.View(s.Now()).Observations)), nil
}

func (s *fleetUI) listPrometheusTargets(filter fleet.Filter, _ auth.Role) (any, error) {
	groups, ok := s.monitor.PrometheusTargets(filter)
	if !ok { // Prometheus keeps its current scrape targets if it receives an error.
		return nil, &api.Error{Status: http.StatusServiceUnavailable, Message: "the list of agents is not complete yet", Hint: "try again in a moment"}
	}
	return groups, nil
}

// serveHealth reports the health of the fleet server itself. The state of the clusters does not
// affect the result.
func (s *fleetUI) serveHealth(w http.ResponseWriter, _ *http.Request) {
	switch {
	case s.monitor.View(s.Now()).ListErr != nil:
		http.Error(w, "no: the list of clusters cannot be read", http.StatusServiceUnavailable)
	case s.catalogueError != nil && s.catalogueError() != nil:
		http.Error(w, "no: the catalogue table cannot be written", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
	}
}

// fleetView is the content of the fleet's page.
type fleetView struct {
	fleetDocument
	Rows                      []fleetRow
	Search, Site, Host, Label string // the values of the filter form
	At                        string
	// RefreshSeconds is the time between two updates of the page. A page that has not been updated for
	// MaxAgeSeconds is shown as stale.
	RefreshSeconds, MaxAgeSeconds int
}

// Worst returns the health of the cluster that needs attention most.
func (v fleetView) Worst() string {
	switch {
	case v.Critical > 0:
		return "critical"
	case v.Unknown > 0:
		return "unknown"
	case v.Warning > 0:
		return "warning"
	}
	return "ok"
}

// Icon returns the name of the browser tab's icon.
func (v fleetView) Icon() string { return tabIcon(v.Worst()) }

type fleetRow struct {
	fleet.ClusterSummary
	LabelText, ServerText, BatonText string
	Problems                         []fleetProblem
	RootCauses                       []api.Problem // those with steps; empty for anonymous users, who may not see commands
}

// fleetProblem is a problem with the description of its reason code in the user's language.
type fleetProblem struct {
	fleet.Problem
	Description string
}

func (s *fleetUI) showFleet(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	filter, err := parseFleetFilter(r)
	if err != nil {
		return err
	}
	view := fleetView{fleetDocument: s.buildDocument(filter, v.Who.Role), Site: filter.Site, Host: filter.Host, Label: r.FormValue("label"),
		Search: filter.Search, At: s.Now().UTC().Format(time.RFC3339), RefreshSeconds: max(1, int(s.monitor.Interval().Seconds()/2))}
	view.MaxAgeSeconds = max(10, 3*view.RefreshSeconds)
	for _, c := range view.Clusters {
		row := fleetRow{ClusterSummary: c, ServerText: strings.Join(c.ServerVersions, ", "), BatonText: strings.Join(c.BatonVersions, ", ")}
		for _, name := range slices.Sorted(maps.Keys(c.Labels)) {
			row.LabelText += name + "=" + c.Labels[name] + " "
		}
		for _, p := range c.Attention {
			problem := fleetProblem{Problem: p}
			// The description of a pause is about a failover that it prevents, and the list shows every pause.
			if p.Reason != cluster.NoReason && p.Reason != cluster.ClusterPaused {
				problem.Description = reasons.Describe(p.Reason, c.Kind == fleet.KindService, v.Language).Summary
			}
			row.Problems = append(row.Problems, problem)
		}
		if v.Who.Role.Allows(auth.Viewer) {
			row.RootCauses = slices.DeleteFunc(slices.Clone(c.Problems), func(p api.Problem) bool { return len(p.Next) == 0 })
		}
		view.Rows = append(view.Rows, row)
	}
	v.View = view
	return s.render(w, http.StatusOK, "fleet", v)
}
