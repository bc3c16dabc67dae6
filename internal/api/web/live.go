package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

const (
	// Intervals at which the cluster status is polled: switchPollInterval during a failover or
	// switchover, and idlePollInterval otherwise.
	switchPollInterval = 50 * time.Millisecond
	idlePollInterval   = time.Second
	// streamWriteTimeout is how long a browser may take to read an update.
	streamWriteTimeout = 10 * time.Second
)

// liveSections are the sections of the cluster page that are updated while it is open.
var liveSections = []string{"banner", "going", "nodes", "endpoints", "wrong"}

// renderedSections is the HTML of one cluster state, shared by all viewers with the same renderCacheKey.
type renderedSections struct {
	generation uint64 // The number of the status poll from which the HTML was rendered.
	sections   map[string]string
}

// renderCacheKey has the properties of a viewer that affect the rendered HTML.
type renderCacheKey struct {
	wording wording
	role    auth.Role
}

// renderCache keeps the newest HTML for each renderCacheKey, so that two hundred open pages cost little
// more than one.
type renderCache struct {
	mu       sync.Mutex
	byViewer map[renderCacheKey]renderedSections
}

func (s *webUI) renderSections(v *pageContext) (map[string]string, error) {
	generation := s.progress.numPolls()
	s.progress.renders.mu.Lock()
	defer s.progress.renders.mu.Unlock()
	if snap, ok := s.API.Live.Snapshot(); ok { // The stream may have begun before the agent's first snapshot.
		v.Service = snap.Settings.Service
	}
	key := renderCacheKey{v.wording, v.Who.Role}
	if d, ok := s.progress.renders.byViewer[key]; ok && d.generation == generation {
		return d.sections, nil
	}

	v.View = s.buildClusterView(v.Who.Role)
	sections := map[string]string{}
	for _, name := range liveSections {
		var b bytes.Buffer
		if err := s.templates[v.wording].ExecuteTemplate(&b, "part-"+name, v); err != nil {
			return nil, fmt.Errorf("render section %s: %w", name, err)
		}
		sections[name] = b.String()
	}
	if s.progress.renders.byViewer == nil {
		s.progress.renders.byViewer = map[renderCacheKey]renderedSections{}
	}
	s.progress.renders.byViewer[key] = renderedSections{generation, sections}
	return sections, nil
}

// withRequestState adds the state of the request that this viewer is waiting for.
func (s *webUI) withRequestState(sections map[string]string, v *pageContext, id string) (map[string]string, error) {
	state, ok := s.API.Live.Request(id)
	if !ok {
		return sections, nil
	}
	var b bytes.Buffer
	if err := s.templates[v.wording].ExecuteTemplate(&b, "part-asked", api.RedactForRole(v.Who.Role, state)); err != nil {
		return nil, fmt.Errorf("render the request state: %w", err)
	}
	sections = maps.Clone(sections) // Clone the map, because the cached one is shared with other viewers.
	sections["asked"] = b.String()
	return sections, nil
}

// streamSections sends the sections of the cluster page as server-sent events whenever they change.
func (s *webUI) streamSections(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w)
	v, err := s.pageContext(r)
	if err == nil && !s.MarkLongLived(r) {
		err = &api.Error{Status: http.StatusServiceUnavailable, Message: "too many pages are open", Hint: "close some pages"}
	}
	if err != nil {
		apiErr := toAPIError(err)
		http.Error(w, apiErr.Error(), apiErr.Status)
		return
	}
	defer v.client.Close()
	leave := s.progress.addViewer()
	defer leave()

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // Without this header, nginx would buffer the event stream.
	out := http.NewResponseController(w)
	_ = out.SetReadDeadline(time.Time{}) // The server reads nothing more from this connection.
	sent := map[string]string{}
	requestID := r.FormValue("asked")
	for {
		sections, err := s.renderSections(v)
		if err != nil {
			s.Log.ErrorContext(r.Context(), "failed to render a live page update", "err", err)
			return
		}
		if sections, err = s.withRequestState(sections, v, requestID); err != nil {
			s.Log.ErrorContext(r.Context(), "failed to render a live page update", "err", err)
			return
		}
		var b bytes.Buffer
		for _, name := range append([]string{"asked"}, liveSections...) {
			if sent[name] == sections[name] {
				continue
			}
			text, _ := json.Marshal(sections[name]) // Encoding a string cannot fail.
			fmt.Fprintf(&b, "event: %s\ndata: %s\n\n", name, text)
		}
		if b.Len() == 0 {
			b.WriteString(": still here\n\n")
		}
		sent = sections

		_ = out.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
		if _, err := w.Write(b.Bytes()); err != nil || out.Flush() != nil {
			return // the browser disconnected
		}
		if !s.progress.waitForNextPoll(r.Context()) {
			return
		}
	}
}
