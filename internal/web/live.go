package web

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

const (
	// Intervals at which the cluster status is polled while a page is open: switchPollInterval during a
	// failover or switchover, and idlePollInterval otherwise.
	switchPollInterval = 50 * time.Millisecond
	idlePollInterval   = 150 * time.Millisecond
	// heartbeatInterval is the longest time between two server-sent events. The browser script
	// marks the page as stale when the page's data is 2.5 seconds old.
	heartbeatInterval = 400 * time.Millisecond
	// chartInterval is how long the rendered charts are reused. Charts are more expensive to render
	// than all other page sections.
	chartInterval = 2 * time.Second
	// streamWriteTimeout is how long a browser may take to read an update.
	streamWriteTimeout = 10 * time.Second
)

// commonSections are the page sections that are updated on every open page. pageSections lists the
// additional sections of each page. The template "section-NAME" renders the section NAME.
var (
	commonSections = []string{"status", "peers"}
	pageSections   = map[string][]string{
		"cluster":  {"banner", "problems", "activity", "figures", "topology", "charts", "sites", "endpoints", "steps"},
		"node":     {"node", "charts"},
		"switches": {"history"},
	}
)

// renderedSections is the HTML of one cluster state, shared by all viewers with the same renderCacheKey.
type renderedSections struct {
	generation uint64    // The number of the status poll from which the HTML was rendered.
	chartsAt   time.Time // when the charts were rendered
	sections   map[string]string
}

// renderCacheKey has the properties of a viewer that affect the rendered HTML.
type renderCacheKey struct {
	wording pageLocale
	role    auth.Role
	page    string
	node    cluster.NodeName
}

// renderCache keeps the newest HTML for each renderCacheKey, so that two hundred open pages cost little
// more than one.
type renderCache struct {
	mu       sync.Mutex
	byViewer map[renderCacheKey]renderedSections
}

func (s *webUI) renderSection(name string, v *pageContext, data any) (string, error) {
	var b bytes.Buffer
	if err := s.templates[v.pageLocale]().ExecuteTemplate(&b, "section-"+name, data); err != nil {
		return "", fmt.Errorf("render section %s: %w", name, err)
	}
	return b.String(), nil
}

// renderSharedSections returns the page sections that viewers can share: all except the one that
// shows the user's own operation request.
func (s *webUI) renderSharedSections(v *pageContext) (map[string]string, error) {
	generation := s.progress.numPolls()
	s.renders.mu.Lock()
	defer s.renders.mu.Unlock()
	snap, _ := s.API.Live.Snapshot()
	v.Service = snap.Settings.Service // The stream may have begun before the agent's first snapshot.
	// Put only known page and node names in the key, so that a client cannot grow the cache with
	// invented names.
	key := renderCacheKey{wording: v.pageLocale, role: v.Who.Role}
	if pageSections[v.Page] != nil {
		key.page = v.Page
	}
	if _, ok := snap.Settings.Node(v.selectedNode); ok {
		key.node = v.selectedNode
	}
	previous, ok := s.renders.byViewer[key]
	if ok && previous.generation >= generation {
		return previous.sections, nil
	}

	v.Live = s.buildClusterView(v.Who.Role)
	next := renderedSections{generation, time.Now(), map[string]string{}}
	for _, name := range slices.Concat(commonSections, pageSections[v.Page]) {
		var err error
		if name == "charts" && time.Since(previous.chartsAt) < chartInterval {
			next.sections[name], next.chartsAt = previous.sections[name], previous.chartsAt
		} else if next.sections[name], err = s.renderSection(name, v, v); err != nil {
			return nil, err
		}
	}
	if s.renders.byViewer == nil {
		s.renders.byViewer = map[renderCacheKey]renderedSections{}
	}
	s.renders.byViewer[key] = next
	return next.sections, nil
}

// renderSections returns all sections of a viewer's page.
func (s *webUI) renderSections(v *pageContext) (map[string]string, error) {
	sections, err := s.renderSharedSections(v)
	state, ok := s.API.Live.RequestState(v.requestID)
	if err != nil || !ok {
		return sections, err
	}
	sections = maps.Clone(sections) // Clone the map, because the cached one is shared with other viewers.
	sections["request"], err = s.renderSection("request", v, api.RedactForRole(v.Who.Role, state))
	return sections, err
}

// streamSections sends the sections of a page as server-sent events whenever they change. Each update
// ends with a heartbeat that has the age of the data.
func (s *webUI) streamSections(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w)
	v, err := s.newPageContext(r)
	if err != nil { // The session has ended. Continue to update the page as an anonymous user.
		v.Who = auth.Principal{Role: auth.Anonymous}
	}
	defer v.client.Close()
	if !s.MarkLongLived(r) {
		http.Error(w, "too many pages are open: close some pages", http.StatusServiceUnavailable)
		return
	}
	v.Page, v.selectedNode, v.requestID = cmp.Or(r.FormValue("page"), "cluster"), cluster.NodeName(r.FormValue("name")), r.FormValue("asked")
	leave := s.progress.addViewer()
	defer leave()

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // Without this header, nginx would buffer the event stream.
	out := http.NewResponseController(w)
	_ = out.SetReadDeadline(time.Time{}) // The server reads nothing more from this connection.
	var sent map[string]string
	var sentAt time.Time
	for {
		sections, err := s.renderSections(v)
		if err != nil {
			s.Log.ErrorContext(r.Context(), "failed to render a live page update", "err", err)
			return
		}
		if !maps.Equal(sent, sections) || time.Since(sentAt) >= heartbeatInterval {
			_ = out.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
			if _, err := w.Write(s.encodeUpdate(sent, sections)); err != nil || out.Flush() != nil {
				return // the browser disconnected
			}
			sent, sentAt = sections, time.Now()
		}
		if !s.progress.waitForNextPoll(r.Context()) {
			return
		}
	}
}

// encodeUpdate returns the events for the sections that the browser does not have yet, and a heartbeat.
func (s *webUI) encodeUpdate(sent, sections map[string]string) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		if old, ok := sent[name]; !ok || old != sections[name] {
			fmt.Fprintf(&b, "event: %s\ndata: ", name)
			_ = encoder.Encode(sections[name]) // Encoding a string cannot fail.
			b.WriteByte('\n')
		}
	}
	var age time.Duration
	if snap, ok := s.API.Live.Snapshot(); ok {
		age = s.snapshotAge(snap)
	}
	return fmt.Appendf(b.Bytes(), "event: heartbeat\ndata: {\"now\":%d,\"age\":%d}\n\n", s.Now().UnixMilli(), age.Milliseconds())
}
