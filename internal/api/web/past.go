package web

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

// switches lists those of the past, the newest first.
func (s *site) switches(w http.ResponseWriter, _ *http.Request, v *visit) error {
	all := slices.Clone(s.history())
	slices.Reverse(all)
	v.View = all
	return s.render(w, http.StatusOK, "switches", v)
}

// compared is a switch beside the one of its kind before it.
type compared struct {
	timeline.Switch
	Before *timeline.Switch
	Text   string
}

func (s *site) find(r *http.Request, v *visit) (timeline.Switch, error) {
	epoch, err := strconv.ParseUint(r.FormValue("epoch"), 10, 64)
	if err != nil {
		return timeline.Switch{}, &api.Error{Status: http.StatusBadRequest,
			Message: fmt.Sprintf("%q is not an epoch", r.FormValue("epoch")), Hint: "choose a switch from the list"}
	}
	return v.client.Switch(r.Context(), cluster.Epoch(epoch))
}

func (s *site) oneSwitch(w http.ResponseWriter, r *http.Request, v *visit) error {
	one, err := s.find(r, v)
	if err != nil {
		return err
	}
	view := compared{Switch: one}
	for _, before := range slices.Backward(s.history()) {
		if before.Epoch < one.First && before.Kind == one.Kind {
			view.Before = &before
			break
		}
	}
	var b bytes.Buffer
	if err := (timeline.Text{Unicode: true, Width: 100}).Waterfall(&b, one); err != nil {
		return fmt.Errorf("write the switch: %w", err)
	}
	view.Text, v.View = b.String(), view
	return s.render(w, http.StatusOK, "switch", v)
}

// picture draws a switch. Its colours are in the picture itself, which runs no program.
func (s *site) picture(w http.ResponseWriter, r *http.Request, v *visit) error {
	one, err := s.find(r, v)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := timeline.SVG(&b, one); err != nil {
		return fmt.Errorf("draw the switch: %w", err)
	}
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
	w.Header().Set("Content-Type", "image/svg+xml")
	_, _ = w.Write(b.Bytes()) // whoever asked has hung up: nobody to tell
	return nil
}

// outage is what an outage would be made of, and what would shorten it.
func (s *site) outage(w http.ResponseWriter, r *http.Request, v *visit) error {
	budget, err := v.client.OutageEstimate(r.Context())
	if err != nil {
		return err
	}
	v.View = budget
	return s.render(w, http.StatusOK, "outage", v)
}

// lost lists the transactions that only this host's server had.
func (s *site) lost(w http.ResponseWriter, r *http.Request, v *visit) error {
	all, err := v.client.LostReport(r.Context())
	if err != nil {
		return err
	}
	v.View = all
	return s.render(w, http.StatusOK, "lost", v)
}

// lostReport shows one of them with its rows.
func (s *site) lostReport(w http.ResponseWriter, r *http.Request, v *visit) error {
	var b bytes.Buffer
	if err := v.client.DownloadLostReport(r.Context(), r.FormValue("name"), false, &b); err != nil {
		return err
	}
	v.View = b.String()
	return s.render(w, http.StatusOK, "report", v)
}

// deeds is who did what, and who may.
type deeds struct {
	Actions []auth.Action
	Tokens  []api.TokenInfo
	Planned []api.ScheduledRequest
}

// cancel forgets something that is planned.
func (s *site) cancel(w http.ResponseWriter, r *http.Request, v *visit) error {
	if err := v.client.CancelScheduled(r.Context(), r.PostFormValue("id")); err != nil {
		return err
	}
	goTo(w, "actions")
	return nil
}

// shared are the settings that the cluster keeps, with all versions of them.
type shared struct {
	api.Settings
	Versions []api.SettingsVersion
}

func (s *site) settings(w http.ResponseWriter, r *http.Request, v *visit) error {
	var view shared
	var err error
	if view.Settings, err = v.client.Settings(r.Context()); err != nil {
		return err
	}
	if view.Versions, err = v.client.SettingsVersions(r.Context()); err != nil {
		return err
	}
	v.View = view
	return s.render(w, http.StatusOK, "settings", v)
}

func (s *site) actions(w http.ResponseWriter, r *http.Request, v *visit) error {
	var view deeds
	var err error
	if view.Actions, err = v.client.Actions(r.Context()); err != nil {
		return err
	}
	if view.Planned, err = v.client.ScheduledRequests(r.Context()); err != nil {
		return err
	}
	if v.Who.Role.Allows(auth.Administrator) {
		if view.Tokens, err = v.client.Tokens(r.Context()); err != nil {
			return err
		}
	}
	v.View = view
	return s.render(w, http.StatusOK, "actions", v)
}
