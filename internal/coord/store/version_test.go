package store_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/coord/store"
)

func TestCheckUpgradePath_AllowsOnlySameOrNextMinorVersion(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"same version":       {store.EtcdVersion(), store.EtcdVersion(), ""},
		"patch release":      {"3.7.3", "3.7.9", ""},
		"next minor version": {"3.7.3", "3.8.0", ""},
		"skipped minor version": {"3.7.3", "3.9.1",
			"can upgrade only from 3.8 or later, not from 3.7.3: install an intermediate version of Baton first"},
		"older minor version": {"3.7.3", "3.6.5", "cannot read data written by 3.7.3"},
		"next major version":  {"3.7.3", "4.0.0", "install an earlier version of Baton first"},
		"invalid version":     {"3.7.3", "new", "\"new\" is not a valid store version"},
	} {
		got := ""
		if err := store.CheckUpgradePath(tt.before, tt.after); err != nil {
			got = err.Error()
		}
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
