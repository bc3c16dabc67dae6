package setup

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/flavor"
)

// Any non-zero number of applier threads lets a replica keep up, so setup keeps the operator's
// value.
func TestOptionsToWrite_KeepsConfiguredApplierThreadCount(t *testing.T) {
	options := generate.ServerOptions(flavor.MariaDB, netip.MustParseAddr("10.0.0.11"))
	for now, want := range map[string]bool{"0": true, "16": false} {
		lines := serverState{variables: map[string]string{"slave_parallel_threads": now}}.optionsToWrite(options, "")
		if got := slices.ContainsFunc(lines, func(o generate.Option) bool {
			return o.Name == "slave_parallel_threads"
		}); got != want {
			t.Errorf("with %s appliers the option file sets their number: %t, want %t", now, got, want)
		}
	}
}
