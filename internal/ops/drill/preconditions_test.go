package drill

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
)

// The options name no agent, so the drill would panic if it went on.
func TestDrill_RefusesServiceCluster(t *testing.T) {
	c := &config.Config{Cluster: "edge", Drills: true, Service: config.Service{Ports: []int{80}}}
	for _, f := range Faults() {
		_, err := Run(t.Context(), Options{Config: c, Cluster: "edge", Fault: f.Name})
		refusal, ok := errors.AsType[*api.Error](err)
		if !ok || refusal.Status != http.StatusConflict || !strings.Contains(refusal.Message, "cluster edge runs a service") {
			t.Errorf("fault %s: got %v, want a refusal", f.Name, err)
		}
	}
}
