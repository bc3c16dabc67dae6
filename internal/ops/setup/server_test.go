package setup

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
)

// TestAChosenNumberOfAppliersStays: any but none lets a replica keep up.
func TestAChosenNumberOfAppliersStays(t *testing.T) {
	options := generate.ServerOptions(config.MariaDB, netip.MustParseAddr("10.0.0.11"))
	for now, want := range map[string]bool{"0": true, "16": false} {
		lines := server{variables: map[string]string{"slave_parallel_threads": now}}.lines(options, "")
		if got := slices.ContainsFunc(lines, func(o generate.Option) bool {
			return o.Name == "slave_parallel_threads"
		}); got != want {
			t.Errorf("with %s appliers the option file sets their number: %t, want %t", now, got, want)
		}
	}
}
