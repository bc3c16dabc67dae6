package cli

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestDurabilityText_NeedsNoPrimary(t *testing.T) {
	st := api.Status{HasRecord: true, Phase: cluster.PhaseElecting, Acks: api.AckStatus{Durability: cluster.Lossless, K: 1}}
	if got := durabilityText(st); !strings.Contains(got, "only the last primary's data") {
		t.Errorf("got %q", got)
	}
}
