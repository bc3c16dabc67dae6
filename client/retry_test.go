package client

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"
	"time"
)

type noPrimarySource struct{}

func (noPrimarySource) Primary(context.Context) (string, error) {
	return "", errors.New("none is elected")
}
func (noPrimarySource) Replicas(context.Context) ([]string, error) { return nil, nil }

// A function that does not pass its context on may have committed statements that Retry has not seen.
func TestRetry_RetriesErrNoPrimaryOnlyIfCallbackUsesRetryContext(t *testing.T) {
	c, err := NewConnector(Options{DSN: "app@/app", Source: noPrimarySource{}, Wait: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(c)
	defer db.Close()
	for passesContext, want := range map[bool]int{true: 2, false: 1} {
		calls := 0
		_ = Retry(t.Context(), func(ctx context.Context) error {
			if calls++; calls > 1 {
				return nil
			}
			if !passesContext {
				ctx = t.Context()
			}
			return db.PingContext(ctx)
		})
		if calls != want {
			t.Errorf("context passed on: %t: %d calls, want %d", passesContext, calls, want)
		}
	}
}

// badConnSource fails like a source whose own database connection is lost.
type badConnSource struct{ noPrimarySource }

func (badConnSource) Primary(context.Context) (string, error) { return "", driver.ErrBadConn }

// database/sql resends a request whose error contains driver.ErrBadConn.
func TestConnect_ErrNoPrimaryDoesNotContainErrBadConn(t *testing.T) {
	c, err := NewConnector(Options{DSN: "app@/app", Source: badConnSource{}, Wait: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for err == nil || !strings.Contains(err.Error(), driver.ErrBadConn.Error()) { // until the source has been polled
		_, err = c.Connect(t.Context())
	}
	if !errors.Is(err, ErrNoPrimary) || errors.Is(err, driver.ErrBadConn) {
		t.Errorf("got %v, want ErrNoPrimary without driver.ErrBadConn", err)
	}
}
