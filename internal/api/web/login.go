package web

import (
	"net/http"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

func (s *site) login(w http.ResponseWriter, _ *http.Request, v *visit) error {
	return s.render(w, http.StatusOK, "login", v)
}

// logIn takes a token and gives the browser a session, which ends with it.
func (s *site) logIn(w http.ResponseWriter, r *http.Request, v *visit) error {
	t, err := s.Door.CheckToken(r, strings.TrimSpace(r.PostFormValue("token")))
	if err != nil {
		v.Said = errorOf(err)
		return s.render(w, v.Said.Status, "login", v)
	}
	if err := s.remember(w, r, t.Name, t.Role, t.Name); err != nil {
		return err
	}
	goTo(w, "./")
	return nil
}

// remember has the browser keep a session of somebody; of names the token that they used.
func (s *site) remember(w http.ResponseWriter, r *http.Request, who string, role auth.Role, of string) error {
	session, err := s.API.Tokens.CreateSession(r.Context(), who, role, of)
	if err != nil {
		return &api.Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "try again, or on another node"}
	}
	// Without a path it is good for all pages beside this one, wherever a proxy has put them.
	http.SetCookie(w, &http.Cookie{Name: s.Door.CookieName, Value: session, HttpOnly: true, Secure: true,
		SameSite: http.SameSiteStrictMode})
	return nil
}

func (s *site) logOut(w http.ResponseWriter, r *http.Request, _ *visit) error {
	if c, err := r.Cookie(s.Door.CookieName); err == nil {
		if err := s.API.Tokens.EndSession(r.Context(), c.Value); err != nil {
			return &api.Error{Status: http.StatusServiceUnavailable, Message: err.Error(), Hint: "try again"}
		}
	}
	http.SetCookie(w, &http.Cookie{Name: s.Door.CookieName, MaxAge: -1, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode})
	goTo(w, "./")
	return nil
}
