package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/node"
)

func TestIsTurnToRestart_OneAtATimePrimaryLast(t *testing.T) {
	const since = cluster.Instant(time.Hour)
	type facts map[cluster.NodeName]decide.Observed[cluster.Fact]
	runs := func(version int, seen time.Duration) decide.Observed[cluster.Fact] {
		return decide.Observed[cluster.Fact]{At: since.Add(seen),
			Value: cluster.Fact{SettingsVersion: version, Server: cluster.ServerFact{State: cluster.ServerUp}}}
	}
	starting := runs(7, 0)
	starting.Value.Server.State = ""
	for name, tt := range map[string]struct {
		self  cluster.NodeName
		facts facts
		after time.Duration
		turn  bool
	}{
		"the first by name": {"db2", facts{"db1": runs(6, 0), "db3": runs(6, 0), "w1": runs(6, 0)}, time.Second, true},
		"the second waits":  {"db3", facts{"db1": runs(6, 0), "db2": runs(6, 0), "w1": runs(6, 0)}, time.Second, false},
		"the second restarts once the first has the settings":      {"db3", facts{"db1": runs(6, 0), "db2": runs(7, 0), "w1": runs(6, 0)}, time.Second, true},
		"the second waits until the first has observed its server": {"db3", facts{"db1": runs(6, 0), "db2": starting, "w1": runs(6, 0)}, time.Second, false},
		"the primary waits for the last node":                      {"db1", facts{"db2": runs(7, 0), "db3": runs(7, 0), "w1": runs(6, 0)}, time.Second, false},
		"the primary restarts after all others":                    {"db1", facts{"db2": runs(7, 0), "db3": runs(7, 0), "w1": runs(7, 0)}, time.Second, true},
		"a dead node is skipped":                                   {"db1", facts{"db2": runs(7, 0), "db3": runs(6, -time.Minute), "w1": runs(7, 0)}, time.Second, true},
		"a node without a fact is skipped":                         {"db1", facts{"db2": runs(7, 0), "w1": runs(7, 0)}, time.Second, true},
		"a node without progress is skipped after the timeout":     {"db3", facts{"db2": runs(6, 65*time.Second)}, 65 * time.Second, true},
		"later nodes do not all time out at once":                  {"w1", facts{"db2": runs(6, 65*time.Second), "db3": runs(6, 65*time.Second)}, 65 * time.Second, false},
	} {
		l := &loop{Node: node.Node{Self: tt.self, Cache: node.NewClusterCache(), Settings: cluster.Settings{Nodes: []cluster.Node{
			{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole}, {Name: "db3", Role: cluster.DataRole},
			{Name: "w0", Role: cluster.WitnessRole}, {Name: "w1", Role: cluster.WitnessRole}}}}}
		tt.facts["w0"] = runs(6, 0) // excluded from the change, although it is running
		l.Cache.Record.Primary, l.Cache.Facts = "db1", tt.facts
		if got := l.isTurnToRestart(config.Shared{Version: 7, SkippedNodes: []cluster.NodeName{"w0"}}, since, since.Add(tt.after)); got != tt.turn {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestCheckVerdicts_OneRejectionBlocksChange(t *testing.T) {
	accepted := settingsVerdict{Version: 3, Changes: []string{"timing.lease: 2s becomes 3s"}}
	for name, tt := range map[string]struct {
		of   map[cluster.NodeName]settingsVerdict
		want string // empty if the settings are accepted
	}{
		"all agree": {map[cluster.NodeName]settingsVerdict{"db1": accepted, "db2": accepted}, ""},
		"two refuse": {map[cluster.NodeName]settingsVerdict{"db1": accepted, "db2": {Refused: []string{"no eth7", "no eth8"}},
			"w1": {Refused: []string{"it does not answer"}}},
			"nothing was changed:\n  db2: no eth7\n  db2: no eth8\n  w1: it does not answer"},
		"all have the same objection": {map[cluster.NodeName]settingsVerdict{"db1": {Refused: []string{"no"}}, "db2": {Refused: []string{"no"}}},
			"nothing was changed:\n  db1, db2: no"},
		"one node runs an older version": {map[cluster.NodeName]settingsVerdict{"db1": accepted, "db2": {Version: 2}},
			"nothing was changed: version 3 is not active on all nodes yet: db2 runs with version 2"},
	} {
		err := checkVerdicts(tt.of, 3)
		if (err == nil) != (tt.want == "") || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

// A recreated store gets the settings that a majority of the nodes runs. A host from another
// cluster does not spread its own settings.
func TestSettingsAdoption_RequiresMajority(t *testing.T) {
	now := cluster.Instant(time.Hour)
	fact := func(version int, seen time.Duration) decide.Observed[cluster.Fact] {
		return decide.Observed[cluster.Fact]{At: now.Add(-seen), Value: cluster.Fact{SettingsVersion: version}}
	}
	for name, tt := range map[string]struct {
		db2, db3 decide.Observed[cluster.Fact]
		want     versionAdoption
	}{
		"all nodes run the version":        {fact(7, 0), fact(7, 0), adoptedByMajority},
		"two nodes run the version":        {fact(7, 0), fact(0, 0), adoptedByMajority},
		"only this node runs the version":  {fact(0, 0), fact(0, 0), adoptedByMinority},
		"only one other node has reported": {fact(0, 0), fact(7, time.Minute), adoptedByMinority},
		"no other node has reported":       {fact(7, time.Minute), fact(0, time.Minute), adoptionUnknown},
	} {
		l := &loop{Node: node.Node{Self: "db1", Cache: node.NewClusterCache(), Settings: cluster.Settings{Nodes: []cluster.Node{
			{Name: "db1"}, {Name: "db2"}, {Name: "db3"}}}}}
		l.Cache.Facts = map[cluster.NodeName]decide.Observed[cluster.Fact]{"db1": fact(7, 0), "db2": tt.db2, "db3": tt.db3}
		if got := l.adoptionOf(7, now); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}
