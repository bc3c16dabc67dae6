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
	// While a switch goes on it is looked at that often, else less.
	quickly = 50 * time.Millisecond
	calmly  = time.Second
	// unheard is for how long a browser may take to read what it is sent.
	unheard = 10 * time.Second
)

// parts are the sections of the first page that change while somebody looks.
var parts = []string{"banner", "going", "nodes", "endpoints", "wrong"}

// drawn is what was made of one state, for all who look with the same eyes.
type drawn struct {
	look  uint64 // of the film
	parts map[string]string
}

// eyes are what a section depends on besides the cluster.
type eyes struct {
	language string
	role     auth.Role
}

// gallery keeps the newest drawing, so that two hundred open pages cost little more than one.
type gallery struct {
	mu  sync.Mutex
	all map[eyes]drawn
}

func (s *site) draw(v *visit) (map[string]string, error) {
	look := s.film.looked()
	s.film.gallery.mu.Lock()
	defer s.film.gallery.mu.Unlock()
	who := eyes{v.Language, v.Who.Role}
	if d, ok := s.film.gallery.all[who]; ok && d.look == look {
		return d.parts, nil
	}

	v.View = s.look(v.Who.Role)
	made := map[string]string{}
	for _, name := range parts {
		var b bytes.Buffer
		if err := s.pages[v.Language].ExecuteTemplate(&b, "part-"+name, v); err != nil {
			return nil, fmt.Errorf("draw %s: %w", name, err)
		}
		made[name] = b.String()
	}
	if s.film.gallery.all == nil {
		s.film.gallery.all = map[eyes]drawn{}
	}
	s.film.gallery.all[who] = drawn{look, made}
	return made, nil
}

// withAsked adds what has become of the request that this very person waits for.
func (s *site) withAsked(made map[string]string, v *visit, id string) (map[string]string, error) {
	state, ok := s.API.Live.Request(id)
	if !ok {
		return made, nil
	}
	var b bytes.Buffer
	if err := s.pages[v.Language].ExecuteTemplate(&b, "part-asked", api.VisibleTo(v.Who.Role, state)); err != nil {
		return nil, fmt.Errorf("draw what was asked for: %w", err)
	}
	made = maps.Clone(made) // the others have no part in it
	made["asked"] = b.String()
	return made, nil
}

// live sends the sections of the first page whenever they change, as server-sent events.
func (s *site) live(w http.ResponseWriter, r *http.Request) {
	protect(w)
	v, err := s.visit(r)
	if err == nil && !s.Stay(r) {
		err = &api.Error{Status: http.StatusServiceUnavailable, Message: "too many pages are open", Hint: "close some"}
	}
	if err != nil {
		said := errorOf(err)
		http.Error(w, said.Error(), said.Status)
		return
	}
	defer v.client.Close()
	leave := s.film.enter()
	defer leave()

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would keep it back otherwise
	out := http.NewResponseController(w)
	_ = out.SetReadDeadline(time.Time{}) // there is nothing more to read
	sent := map[string]string{}
	asked := r.FormValue("asked")
	for {
		made, err := s.draw(v)
		if err != nil {
			s.Log.ErrorContext(r.Context(), "live page", "err", err)
			return
		}
		if made, err = s.withAsked(made, v, asked); err != nil {
			s.Log.ErrorContext(r.Context(), "live page", "err", err)
			return
		}
		var b bytes.Buffer
		for _, name := range append([]string{"asked"}, parts...) {
			if sent[name] == made[name] {
				continue
			}
			text, _ := json.Marshal(made[name]) // strings always encode
			fmt.Fprintf(&b, "event: %s\ndata: %s\n\n", name, text)
		}
		if b.Len() == 0 {
			b.WriteString(": still here\n\n")
		}
		sent = made

		_ = out.SetWriteDeadline(time.Now().Add(unheard))
		if _, err := w.Write(b.Bytes()); err != nil || out.Flush() != nil {
			return // nobody looks any more
		}
		if !s.film.wait(r.Context()) {
			return
		}
	}
}
