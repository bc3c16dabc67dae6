package membership

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// newTestConfig returns the configuration of a node whose state directory is in the test's
// temporary directory.
func newTestConfig(t *testing.T) *config.Config {
	t.Helper()
	c, found := config.Parse("/etc/baton/baton.yaml", []byte(`
node: db1
cluster: shop
data_dir: `+t.TempDir()+`
nodes: [{name: db1, address: 10.0.0.11}, {name: db2, address: 10.0.0.12}, {name: w1, role: witness, address: 10.0.0.13}]
server: {user: baton, replication: {user: r, password_file: r}, probe: {user: p, password_file: p}}
`))
	if err := errors.Join(found.Err(), os.MkdirAll(c.StateDir(), 0o700)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRemovedNode_AgentRefusesToStart(t *testing.T) {
	c := newTestConfig(t)
	if err := CheckNotRemoved(c); err != nil {
		t.Errorf("error for a node that was not removed: %v", err)
	}
	if err := atomicfile.WriteJSON(c.RemovalMarkerFile(), removalInfo{Cluster: "shop", By: "alice", At: "2026-03-01T12:00:00Z"}); err != nil {
		t.Fatal(err)
	}
	err := CheckNotRemoved(c)
	if !errors.Is(err, ErrNodeRemoved) || !strings.Contains(err.Error(), "by alice") ||
		!strings.Contains(err.Error(), "baton node add db1=10.0.0.11") {
		t.Errorf("unexpected error: %v", err)
	}
}

func TestStopNodeReplication_SkipsNodeInObserveMode(t *testing.T) {
	c := newTestConfig(t)
	fact := cluster.Fact{Mode: cluster.ModeObserve}
	fact.Server.Replica.Started = true
	snap := api.Snapshot{Mode: cluster.ModeActive, Settings: c.ProtocolSettings(),
		Facts: map[cluster.NodeName]api.ValueWithAge[cluster.Fact]{"db2": {Value: fact}}}
	snap.Record.Maintenance = []cluster.Maintenance{{Node: "db2"}}
	if waits, err := New(Options{Config: c}).stopNodeReplication(t.Context(), snap, "db2", false); waits != "" || err != nil {
		t.Errorf("the removal waits until %q, %v; want it to leave the server alone", waits, err)
	}
}
