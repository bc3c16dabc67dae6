package auth_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/auth/accesstest"
)

// clock is one that a test moves.
type clock struct{ at time.Time }

func (c *clock) now() time.Time       { return c.at }
func (c *clock) pass(d time.Duration) { c.at = c.at.Add(d) }
func newClock() *clock                { return &clock{time.Date(2026, 3, 1, 3, 10, 0, 0, time.UTC)} }
func newBook() (*auth.Book, *accesstest.Shelf, *clock) {
	s, c := &accesstest.Shelf{}, newClock()
	return auth.NewBook(s, c.now), s, c
}
func mustAdd(t *testing.T, b *auth.Book, name string, role auth.Role, lasts time.Duration) string {
	t.Helper()
	secret, _, err := b.Add(t.Context(), name, role, "root@db1", lasts)
	if err != nil {
		t.Fatal(err)
	}
	return secret
}

func TestEachRoleMayWhatTheOnesBeforeItMay(t *testing.T) {
	order := []auth.Role{auth.Anybody, auth.Viewer, auth.Operator, auth.Administrator}
	for i, has := range order {
		for j, needed := range order {
			if got := has.May(needed); got != (i >= j) {
				t.Errorf("%q where %q is needed: %v", has, needed, got)
			}
		}
	}
	if auth.Role("root").May(auth.Anybody) != false || auth.Administrator.May("root") {
		t.Error("a role that does not exist is worth something")
	}
}

func TestATokenIsKnownUntilItIsRevokedOrRunsOut(t *testing.T) {
	b, s, c := newBook()
	secret := mustAdd(t, b, "ci", auth.Operator, time.Hour)
	notes, err := s.Notes(t.Context(), "tokens")
	if err != nil || len(notes) != 1 || strings.Contains(string(notes["ci"]), secret) {
		t.Errorf("the store is to have the token's hash alone: %s, %v", notes, err)
	}

	got, err := b.Holder(t.Context(), secret)
	if err != nil || got.Name != "ci" || got.Role != auth.Operator {
		t.Fatalf("the holder of a new token is %+v, %v", got, err)
	}
	if _, err := b.Holder(t.Context(), secret+"x"); !errors.Is(err, auth.ErrUnknown) {
		t.Errorf("a wrong token: %v", err)
	}
	c.pass(time.Hour)
	if _, err := b.Holder(t.Context(), secret); !errors.Is(err, auth.ErrExpired) {
		t.Errorf("after its hour: %v", err)
	}

	secret = mustAdd(t, b, "ci", auth.Operator, 0) // the name is free again
	if err := b.Revoke(t.Context(), "ci"); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Holder(t.Context(), secret); !errors.Is(err, auth.ErrUnknown) {
		t.Errorf("after it was revoked: %v", err)
	}
	if err := b.Revoke(t.Context(), "ci"); !errors.Is(err, auth.ErrNoToken) {
		t.Errorf("revoked twice: %v", err)
	}
}

func TestAnotherNodeLearnsOfARevokedTokenSoon(t *testing.T) {
	here, s, c := newBook()
	there := auth.NewBook(s, c.now)
	secret := mustAdd(t, here, "ci", auth.Viewer, 0)
	if _, err := there.Holder(t.Context(), secret); err != nil {
		t.Fatal(err)
	}
	if err := here.Revoke(t.Context(), "ci"); err != nil {
		t.Fatal(err)
	}
	c.pass(auth.Fresh)
	if _, err := there.Holder(t.Context(), secret); !errors.Is(err, auth.ErrUnknown) {
		t.Errorf("%s after it was revoked on another node: %v", auth.Fresh, err)
	}
}

func TestTokensAreKnownWhileTheStoreIsSilent(t *testing.T) {
	b, s, c := newBook()
	secret := mustAdd(t, b, "night", auth.Operator, 0)
	if _, err := b.Holder(t.Context(), secret); err != nil {
		t.Fatal(err)
	}
	s.Silence(true)
	c.pass(time.Hour)
	if _, err := b.Holder(t.Context(), secret); err != nil {
		t.Errorf("with a silent store: %v", err)
	}
	reads := s.Reads()
	for range 50 {
		_, _ = b.Holder(t.Context(), "wrong")
	}
	if s.Reads() > reads+1 {
		t.Errorf("50 unknown tokens asked the store %d times", s.Reads()-reads)
	}
}

func TestASessionEndsWithItsToken(t *testing.T) {
	b, _, c := newBook()
	mustAdd(t, b, "alice", auth.Operator, time.Hour)
	browser, err := b.LogIn(t.Context(), "alice", auth.Operator, "alice")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := b.Holder(t.Context(), browser); err != nil || got.Session != "alice" || got.Role != auth.Operator {
		t.Fatalf("the session's holder is %+v, %v", got, err)
	}
	if all, err := b.Tokens(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("sessions are listed as tokens: %+v, %v", all, err)
	}
	c.pass(2 * time.Hour)
	if _, err := b.Holder(t.Context(), browser); !errors.Is(err, auth.ErrUnknown) {
		t.Errorf("after its token ran out: %v", err)
	}
}

func TestWhatIsNoTokenIsRefused(t *testing.T) {
	b, _, _ := newBook()
	for want, add := range map[string]func() error{
		"no name of a token": func() error { _, _, err := b.Add(t.Context(), "a b", auth.Viewer, "", 0); return err },
		"is no role":         func() error { _, _, err := b.Add(t.Context(), "a", "root", "", 0); return err },
		"cannot last for":    func() error { _, _, err := b.Add(t.Context(), "a", auth.Viewer, "", -time.Hour); return err },
		"of that name already": func() error {
			mustAdd(t, b, "ci", auth.Viewer, 0)
			_, _, err := b.Add(t.Context(), "ci", auth.Viewer, "", 0)
			return err
		},
	} {
		if err := add(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q was to be refused with %q", err, want)
		}
	}
}

func TestActionsAreListedNewestFirstAndOldOnesForgotten(t *testing.T) {
	s, c := &accesstest.Shelf{}, newClock()
	for range auth.KeptActions + 5 {
		c.pass(time.Second)
		if err := auth.Note(t.Context(), s, auth.Action{At: auth.Stamp(c.at), ID: "switchover-x", What: "switchover"}); err != nil {
			t.Fatal(err)
		}
	}
	last := auth.Action{At: auth.Stamp(c.at), ID: "switchover-x", What: "switchover", Result: "done"}
	if err := auth.Note(t.Context(), s, last); err != nil {
		t.Fatal(err)
	}
	all, err := auth.Actions(t.Context(), s)
	if err != nil || len(all) != auth.KeptActions || all[0].Result != "done" || all[0].At <= all[1].At {
		t.Errorf("%d actions, %v, the first %+v", len(all), err, all[0])
	}
}

func newDoor(t *testing.T) (*auth.Door, *clock, string) {
	b, _, c := newBook()
	return &auth.Door{Book: b, Now: c.now, Cookie: "baton-shop",
		Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}}, c, mustAdd(t, b, "ci", auth.Operator, 0)
}

func asked(from string, headers ...string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "http://db1:7482/v1/requests", nil)
	r.RemoteAddr = from
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return r
}

func TestWhoAsks(t *testing.T) {
	d, _, secret := newDoor(t)
	bearer := "Bearer " + secret
	for name, tt := range map[string]struct {
		r       *http.Request
		who     auth.Person
		refused int
	}{
		"nobody": {asked("192.0.2.7:999"), auth.Person{From: "192.0.2.7"}, 0},
		"a token on this host": {asked("127.0.0.1:999", "Authorization", bearer),
			auth.Person{Name: "ci", Role: auth.Operator, Means: auth.ByToken, From: "127.0.0.1"}, 0},
		"a token in plain text": {asked("192.0.2.7:999", "Authorization", bearer), auth.Person{}, http.StatusForbidden},
		"a token through our proxy": {asked("10.0.0.5:999", "Authorization", bearer, "X-Forwarded-Proto", "https",
			"X-Forwarded-For", "203.0.113.1, 192.0.2.8"),
			auth.Person{Name: "ci", Role: auth.Operator, Means: auth.ByToken, From: "192.0.2.8"}, 0},
		"a proxy that is not ours": {asked("192.0.2.7:999", "Authorization", bearer, "X-Forwarded-Proto", "https"),
			auth.Person{}, http.StatusForbidden},
		"a proxy on this host that is not named": {asked("127.0.0.1:999", "Authorization", bearer, "X-Forwarded-For", "192.0.2.8"),
			auth.Person{}, http.StatusForbidden},
		"a password":        {asked("127.0.0.1:999", "Authorization", "Basic eDp5"), auth.Person{}, http.StatusUnauthorized},
		"another site":      {asked("127.0.0.1:999", "Sec-Fetch-Site", "cross-site"), auth.Person{}, http.StatusForbidden},
		"IPv6 by its whole": {asked("[2001:db8::7]:999"), auth.Person{From: "2001:db8::/64"}, 0},
	} {
		got, err := d.Who(tt.r)
		var refusal *auth.Refusal
		status := 0
		if errors.As(err, &refusal) {
			status = refusal.Status
		}
		if got != tt.who || status != tt.refused {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestWrongTokensAreCounted(t *testing.T) {
	d, c, secret := newDoor(t)
	status := func(from, token string) int {
		_, err := d.Who(asked(from, "Authorization", "Bearer "+token))
		var refusal *auth.Refusal
		if errors.As(err, &refusal) {
			return refusal.Status
		}
		return http.StatusOK
	}
	for range auth.MostTries {
		if got := status("127.0.0.1:1", "wrong"); got != http.StatusUnauthorized {
			t.Fatalf("a wrong token: %d", got)
		}
	}
	if got := status("127.0.0.1:2", secret); got != http.StatusTooManyRequests {
		t.Errorf("after %d wrong ones: %d", auth.MostTries, got)
	}
	if got := status("[::1]:2", secret); got != http.StatusOK {
		t.Errorf("from another address: %d", got)
	}
	c.pass(auth.TriesFor)
	if got := status("127.0.0.1:2", secret); got != http.StatusOK {
		t.Errorf("a minute later: %d", got)
	}
}

func TestABrowserIsKnownByItsCookie(t *testing.T) {
	d, _, _ := newDoor(t)
	session, err := d.Book.LogIn(t.Context(), "ci", auth.Operator, "ci")
	if err != nil {
		t.Fatal(err)
	}
	r := asked("127.0.0.1:999", "Sec-Fetch-Site", "same-origin")
	r.AddCookie(&http.Cookie{Name: "baton-shop", Value: session})
	if who, err := d.Who(r); err != nil || who.Role != auth.Operator || who.Means != auth.ByLogin {
		t.Errorf("%+v, %v", who, err)
	}
	if _, err := d.Who(asked("127.0.0.1:999", "Authorization", "Bearer "+session)); err == nil {
		t.Error("a browser's session is good as a token, too")
	}
	if err := d.Book.LogOut(t.Context(), session); err != nil {
		t.Fatal(err)
	}
	if who, err := d.Who(r); err != nil || who.Role != auth.Anybody {
		t.Errorf("after the logout: %+v, %v", who, err)
	}
}
