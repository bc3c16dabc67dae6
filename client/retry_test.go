package client

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"
)

type noPrimarySource struct{}

func (noPrimarySource) Primary(context.Context) (string, error) {
	return "", errors.New("none is elected")
}
func (noPrimarySource) Replicas(context.Context) ([]string, error) { return nil, nil }

// A function that does not pass its context on may have committed statements that Retry has not seen.
func TestRetry_RetriesErrNoPrimaryOnlyIfContextIsPassedOn(t *testing.T) {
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
