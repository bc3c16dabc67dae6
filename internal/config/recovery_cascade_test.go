package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSettingsToRelax_IgnoresCascadingReplicas(t *testing.T) {
	text := strings.Replace(hybridConfig, "site: cloud}", "site: cloud, never: true, follows: b1}", 1)
	c := mustParse(t, text+"durability: {alone: wait, across_sites: strict}\n")
	got := fmt.Sprint(c.settingsToRelax([]cluster.NodeName{"a1", "a2", "b2"}))
	if want := "[{durability.alone wait continue} {durability.across_sites strict true}]"; got != want {
		t.Errorf("with b1 and its cascading replica as survivors, the relaxed settings are %s, want %s", got, want)
	}
}
