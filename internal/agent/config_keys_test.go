package agent

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestHandoverTimeout_UsesReloadedConfigAndHooks(t *testing.T) {
	started := newTestConfig(t)
	reloaded := *started
	reloaded.Timing.Handoff = time.Hour
	reloaded.Hooks = []config.Hook{{Wait: true, Limit: 2 * time.Minute}, {Veto: true, Limit: 3 * time.Minute}, {Limit: 9 * time.Minute}}
	a := &Agent{Options: Options{Config: started}, settings: started.Settings()}
	a.active.Store(&activeConfig{config: &reloaded, settings: reloaded.Settings()})
	if got, want := a.handoverTimeout(), 63*time.Minute+2*started.Settings().GracePeriod(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStopNodeReplication_SkipsObservingNode(t *testing.T) {
	c := newTestConfig(t)
	fact := cluster.Fact{Mode: cluster.ModeObserve}
	fact.Server.Replica.Started = true
	snap := api.Snapshot{Mode: cluster.ModeActive, Settings: c.Settings(),
		Facts: map[cluster.NodeName]api.Aged[cluster.Fact]{"db2": {Value: fact}}}
	snap.Record.Maintenance = []cluster.Maintenance{{Node: "db2"}}
	if waits, err := (&Agent{Options: Options{Config: c}}).stopNodeReplication(t.Context(), snap, "db2", false); waits != "" || err != nil {
		t.Errorf("the removal waits until %q, %v; want it to leave the server alone", waits, err)
	}
}

func TestDialStore_LoadsClientCertificateWithoutCA(t *testing.T) {
	c := newTestConfig(t)
	missing := filepath.Join(t.TempDir(), "client.crt")
	c.Store.Endpoints, c.Store.TLS = []string{"https://127.0.0.1:1"}, config.TLS{Cert: missing, Key: missing}
	if err := new(storeClient).dial(c, ""); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("got %v, want an error that names the certificate", err)
	}
}
