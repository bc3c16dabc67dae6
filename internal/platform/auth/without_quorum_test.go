package auth_test

import (
	"errors"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/auth"
)

func TestToken_GrantsOnlyViewerRoleWithoutQuorum(t *testing.T) {
	majority, documents, c := newTokenStore()
	secret := mustAdd(t, majority, "ann", auth.Administrator, 0)
	isolated := auth.NewTokenStore(documents, c.now)
	isolated.Preload(t.Context())
	documents.SetUnavailable(true)

	c.advance(10 * time.Second)
	if got, err := isolated.Lookup(t.Context(), secret); err != nil || got.Role != auth.Administrator {
		t.Errorf("during an election of the store's leader: %+v, %v", got, err)
	}
	session, err := isolated.CreateSession(t.Context(), auth.Principal{Name: "ann", Role: auth.Administrator, Token: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	c.advance(time.Minute)
	for _, s := range []string{secret, session} {
		if got, err := isolated.Lookup(t.Context(), s); err != nil || got.Role != auth.Viewer || !got.IsRestricted {
			t.Errorf("without a quorum: %+v, %v", got, err)
		}
	}

	documents.SetUnavailable(false)
	c.advance(time.Minute)
	if got, err := isolated.Lookup(t.Context(), session); err != nil || got.Role != auth.Viewer {
		t.Errorf("the session after the quorum is back: %+v, %v", got, err)
	}
	if err := majority.Revoke(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	c.advance(time.Minute)
	for _, s := range []string{secret, session} {
		if _, err := isolated.Lookup(t.Context(), s); !errors.Is(err, auth.ErrUnknownToken) {
			t.Errorf("after the revocation: %v", err)
		}
	}
}
