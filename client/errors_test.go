package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/go-sql-driver/mysql"
)

func TestMayHaveActed_TrueIfRequestMayHaveChangedData(t *testing.T) {
	for name, tt := range map[string]struct {
		err  error
		want bool
	}{
		"no error":                            {nil, true},
		"connection lost after sending":       {fmt.Errorf("insert: %w", &Error{Err: io.EOF, MayHaveActed: true}), true},
		"connection lost before sending":      {fmt.Errorf("insert: %w", &Error{Err: io.EOF}), false},
		"rejected by the server":              {&mysql.MySQLError{Number: 1062}, false},
		"a read-only error of another driver": {&mysql.MySQLError{Number: 1836}, true},
		"the session was killed":              {&mysql.MySQLError{Number: 1927}, true},
		"a server error after a commit":       {fmt.Errorf("call: %w", markMaybeAppliedIf(true, &mysql.MySQLError{Number: 1062})), true},
		"no primary after a commit":           {markMaybeAppliedIf(true, ErrNoPrimary), true},
		"there was no primary":                {fmt.Errorf("connect: %w", ErrNoPrimary), false},
		"nothing was sent":                    {driver.ErrBadConn, false},
		"canceled by the caller":              {context.Canceled, true},
	} {
		if got := MayHaveActed(tt.err); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestIsReadOnlyError_RecognizesServerErrors(t *testing.T) {
	for err, want := range map[error]bool{
		&mysql.MySQLError{Number: 1290, Message: "The MariaDB server is running with the --read-only option so it cannot execute this statement"}:      true,
		&mysql.MySQLError{Number: 1290, Message: "The MySQL server is running with the --secure-file-priv option so it cannot execute this statement"}: false,
		&mysql.MySQLError{Number: 1836, Message: "Running in read-only mode"}:                                                                          true,
		&mysql.MySQLError{Number: 1792, Message: "Cannot execute statement in a READ ONLY transaction."}:                                               false,
		io.EOF: false,
	} {
		if got := isReadOnlyError(err); got != want {
			t.Errorf("%v: %t", err, got)
		}
	}
}

func TestRetry_RepeatsCallOnlyIfSafe(t *testing.T) {
	gone, acted := &Error{Err: io.EOF}, &Error{Err: io.EOF, MayHaveActed: true}
	other := errors.New("duplicate")
	for name, tt := range map[string]struct {
		ctx   context.Context
		fails []error
		calls int
		want  error
	}{
		"succeeds at once":                            {t.Context(), nil, 1, nil},
		"fails twice without effect":                  {t.Context(), []error{gone, gone}, 3, nil},
		"the request may have been applied":           {t.Context(), []error{acted, gone}, 1, acted},
		"an idempotent request may have been applied": {Idempotent(t.Context()), []error{acted, acted}, 3, nil},
		"there is no primary at first":                {t.Context(), []error{ErrNoPrimary, gone}, 3, nil},
		"every attempt fails":                         {t.Context(), slices.Repeat([]error{gone}, 9), 8, gone},
		"fails with an unrelated error":               {t.Context(), []error{gone, other}, 2, other},
	} {
		t.Run(name, func(t *testing.T) {
			calls := 0
			err := Retry(tt.ctx, func(context.Context) error {
				calls++
				if calls <= len(tt.fails) {
					return tt.fails[calls-1]
				}
				return nil
			})
			if calls != tt.calls || !errors.Is(err, tt.want) {
				t.Errorf("%d calls, %v; want %d, %v", calls, err, tt.calls, tt.want)
			}
		})
	}
}
