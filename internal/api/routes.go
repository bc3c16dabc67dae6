package api

import (
	"context"
	_ "embed" // of the description
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

type handler = func(http.ResponseWriter, *http.Request) error

// Route is one thing that can be asked.
type Route struct {
	Method, Path string
	// Needs is the least role for it; a request may need more (see needs).
	Needs auth.Role
	Says  string       // what it answers or does, in a line
	Query []Parameter  // what may stand behind the question mark
	Takes reflect.Type // the body, as JSON; nil: none
	Gives reflect.Type // the answer, as JSON; nil: a text or a stream
	// Acts is what the list of actions calls it; empty: it changes nothing, or is a request,
	// which stands there by itself.
	Acts string

	answer handler
}

// Parameter is a part of the query.
type Parameter struct{ Name, Says string }

var wait = Parameter{"wait", "answer not before it is final, or this time is over, such as 10s"}

// document is a route that answers with what a part of the agent says.
func document[P, T any](path string, needs auth.Role, says string, of P, ask func(P, context.Context) (T, error)) Route {
	return Route{Method: http.MethodGet, Path: path, Needs: needs, Says: says, Gives: reflect.TypeFor[T](),
		answer: func(w http.ResponseWriter, r *http.Request) error {
			v, err := ask(of, r.Context())
			if err != nil {
				return err
			}
			return reply(w, http.StatusOK, v)
		}}
}

func read[T any](path string, needs auth.Role, says string, answer handler, query ...Parameter) Route {
	return Route{Method: http.MethodGet, Path: path, Needs: needs, Says: says, Gives: reflect.TypeFor[T](),
		answer: answer, Query: query}
}

func file(path string, needs auth.Role, says string, answer handler, query ...Parameter) Route {
	return Route{Method: http.MethodGet, Path: path, Needs: needs, Says: says, answer: answer, Query: query}
}

func act[In, Out any](method, path string, needs auth.Role, says string, answer handler, query ...Parameter) Route {
	takes := reflect.TypeFor[In]()
	if takes == reflect.TypeFor[struct{}]() {
		takes = nil
	}
	return Route{Method: method, Path: path, Needs: needs, Says: says, Takes: takes,
		Gives: reflect.TypeFor[Out](), answer: answer, Query: query}
}

// as has the list of actions name it.
func (r Route) as(acts string) Route { r.Acts = acts; return r }

// Routes are all questions that the API answers.
func (s *Server) Routes() []Route {
	const viewer, operator, administrator = auth.Viewer, auth.Operator, auth.Administrator
	type none = struct{}
	return []Route{
		document("/v1/status", viewer, "the cluster as this node sees it", s, (*Server).status),
		document("/v1/explain", viewer, "why it is so, and what would become of it", s, (*Server).explain),
		document("/v1/budget", viewer, "what an outage would be made of", s, (*Server).budget),
		document("/v1/inventory", viewer, "the hosts and the endpoints, as one flat list", s, (*Server).inventory),
		document("/v1/facts", viewer, "what the store holds", s, (*Server).facts),
		document("/v1/history", viewer, "all switches, the oldest first", s, (*Server).switches),
		read[timeline.Switch]("/v1/history/{epoch}", viewer, "one switch, by any epoch of it", s.oneSwitch),
		file("/v1/events", viewer, "what happens from now on, as server-sent events", s.events,
			Parameter{"after", "the number of the last event that is known"}),
		document("/v1/connections", viewer, "the clients' connections, as this node knows them", s.Agent, Agent.Ledger),
		document("/v1/logins", viewer, "who is connected to each server, by its own list", s, (*Server).logins),
		document("/v1/store/members", viewer, "the members of the store", s.Agent, Agent.StoreMembers),
		document("/v1/actions", viewer, "who did what, the newest first", s, (*Server).actions),
		file("/v1/openapi.json", auth.Anonymous, "this description", description),
		read[auth.Principal]("/v1/me", auth.Anonymous, "who asks, and what they may do", s.me),

		act[Ask, RequestState](http.MethodPost, "/v1/requests", operator,
			"ask for a switchover, failover, pause, resume, maintenance, maintenance-end or rejoin", s.submit),
		document("/v1/planned", viewer, "what waits for its time", s, (*Server).planned),
		act[none, none](http.MethodDelete, "/v1/planned/{name}", operator, "forget something that is planned",
			s.cancelPlanned).as("cancel"),
		read[RequestState]("/v1/requests/{id}", viewer, "what has become of a request", s.request, wait),
		act[none, RequestState](http.MethodDelete, "/v1/requests/{id}", operator, "withdraw a switchover that has not begun",
			s.withdraw).as("withdraw"),
		act[Ask, RejoinPlan](http.MethodPost, "/v1/rejoin/plan", viewer,
			"what a rejoin would do; nothing is asked for", s.planRejoin),

		document("/v1/taken", viewer, "what is out of order and looked after by somebody", s, (*Server).TakenCare),
		act[Taken, Taken](http.MethodPost, "/v1/taken", operator,
			"say that one looks after something that is out of order", s.take).as("look after something"),

		document("/v1/lost", viewer, "audits of transactions that only this host's server had", s.Agent, Agent.Lost),
		file("/v1/lost/{name}/report", operator, "one of them, as a text", s.lostReport),
		file("/v1/lost/{name}/transactions", operator, "the same with every row, as JSON", s.lostTransactions),
		act[none, Lost](http.MethodPost, "/v1/lost/{name}/check", operator,
			"compare its rows with the primary's as they are now", s.lostCheck),

		act[none, StoreMember](http.MethodPost, "/v1/store/members/{node}/replace", administrator,
			"remove a node's member of the store for good, and invite a new one", s.replaceMember).as("replace the member of the store of"),
		act[none, StoreMember](http.MethodPost, "/v1/store/members/{node}/admit", administrator,
			"give the new member its vote, once it has copied everything", s.admitMember,
			Parameter{"id", "the number of the member"}, wait),
		document("/v1/nodes", viewer, "the nodes, and those that may join", s.Agent, Agent.Nodes),
		act[NewNode, InvitedNode](http.MethodPost, "/v1/nodes/{node}", administrator,
			"let a new node into the cluster; only this answer has its invitation", s.addNode),
		act[none, LeavingNode](http.MethodDelete, "/v1/nodes/{node}", administrator,
			"take the next steps of a node's removal, until it is removed", s.removeNode,
			Parameter{"force", "although something stands against it"},
			Parameter{"dry_run", "only say what it would mean"},
			Parameter{"again", "it was begun already"}),
		act[none, none](http.MethodPost, "/v1/agent/restart", administrator,
			"replace this node's agent in place", s.restart).as("restart the agent"),

		document("/v1/settings", viewer, "the settings that the cluster keeps, and which node runs with them", s, (*Server).settings),
		document("/v1/settings/versions", viewer, "all versions of them, the newest first", s, (*Server).settingsVersions),
		act[SettingsAsk, SettingsPlan](http.MethodPost, "/v1/settings", administrator,
			"change them on all nodes at once, or say what that would do", s.changeSettings),

		document("/v1/tokens", administrator, "the tokens that there are", s, (*Server).tokens),
		act[NewToken, GivenToken](http.MethodPost, "/v1/tokens", administrator,
			"make a token; only this answer has it", s.addToken).as("make a token"),
		act[none, none](http.MethodDelete, "/v1/tokens/{name}", administrator, "revoke a token", s.revokeToken).as("revoke the token"),
	}
}

//go:embed openapi.json
var openapi []byte

func description(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(openapi) // whoever asked has hung up: nobody to tell
	return nil
}

// who finds out who asks.
type who = func(*http.Request) (auth.Principal, error)

// Handler returns the API for those who ask on this host's socket.
func (s *Server) Handler() http.Handler {
	mux := s.mux(func(r *http.Request) (auth.Principal, error) { return onSocket(r), nil })
	if s.Public != nil {
		for _, path := range []string{"/primary", "/replica", "/throttle", "/health", "/metrics"} {
			mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
				s.Public.ServeHTTP(w, r.WithContext(auth.WithPrincipal(r.Context(), onSocket(r))))
			})
		}
	}
	return mux
}

// Remote returns the API for those who ask over the network.
func (s *Server) Remote(by who) http.Handler { return s.mux(by) }

func (s *Server) mux(by who) *http.ServeMux {
	mux := http.NewServeMux()
	for _, route := range s.Routes() {
		mux.HandleFunc(route.Method+" "+route.Path, func(w http.ResponseWriter, r *http.Request) {
			if err := s.serve(w, r, route, by); err != nil {
				s.fail(w, r, err)
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { s.fail(w, r, notFound(r)) })
	return mux
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, route Route, by who) error {
	p, err := by(r)
	if err != nil {
		return err
	}
	if err := Allowed(p, route.Needs); err != nil {
		return err
	}
	r = r.WithContext(auth.WithPrincipal(r.Context(), p))
	if route.Acts == "" {
		return route.answer(w, r)
	}

	a := s.begin(r, auth.Action{What: strings.TrimSpace(route.Acts + " " + r.PathValue("node") + r.PathValue("name"))})
	err = route.answer(w, r)
	s.end(r.Context(), a, err)
	return err
}

// Allowed refuses those who may not do what needs a role.
func Allowed(p auth.Principal, needed auth.Role) error {
	switch {
	case p.Role.Allows(needed):
		return nil
	case p.Role == auth.Anonymous:
		return &Error{Status: http.StatusUnauthorized, Message: "nobody knows who asks",
			Mend: "send the header Authorization: Bearer TOKEN; `baton token add` makes one"}
	}
	return &Error{Status: http.StatusForbidden, Message: fmt.Sprintf("%s is %s, and this needs the role %s", p.Name, p.Role, needed),
		Mend: "ask somebody who has it"}
}

func notFound(r *http.Request) error {
	return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("there is no %s %s", r.Method, r.URL.Path),
		Mend: "see GET /v1/status, /v1/explain, /v1/budget, /v1/inventory, /v1/facts, /v1/history, /v1/events, /v1/lost, /v1/connections, /v1/store/members and POST /v1/requests"}
}
