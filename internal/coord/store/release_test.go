package store_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/coord/store"
)

func TestWhichReleaseOfTheStoreMayFollowWhich(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"this one":     {store.Release(), store.Release(), ""},
		"a correction": {"3.7.3", "3.7.9", ""},
		"the next one": {"3.7.3", "3.8.0", ""},
		"one that skips a version": {"3.7.3", "3.9.1",
			"takes over from 3.8 at the earliest, not from 3.7.3: install a version of Baton in between first"},
		"an older one":                {"3.7.3", "3.6.5", "cannot read what 3.7.3 has written"},
		"one that nobody knows yet":   {"3.7.3", "4.0.0", "install an earlier version of Baton first"},
		"something that is no number": {"3.7.3", "new", `"new" is no version`},
	} {
		got := ""
		if err := store.MayFollow(tt.before, tt.after); err != nil {
			got = err.Error()
		}
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
