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

func TestAgentsAreReplacedOneAfterTheOtherAndThePrimarysLast(t *testing.T) {
	const since = cluster.Instant(time.Hour)
	type facts map[cluster.NodeName]decide.Observed[cluster.Fact]
	runs := func(version int, seen time.Duration) decide.Observed[cluster.Fact] {
		return decide.Observed[cluster.Fact]{At: since.Add(seen),
			Value: cluster.Fact{SettingsVersion: version, Server: cluster.ServerFact{State: cluster.ServerUp}}}
	}
	begun := runs(7, 0)
	begun.Value.Server.State = ""
	for name, tt := range map[string]struct {
		self  cluster.NodeName
		facts facts
		after time.Duration
		turn  bool
	}{
		"the first by name":                        {"db2", facts{"db1": runs(6, 0), "db3": runs(6, 0), "w1": runs(6, 0)}, time.Second, true},
		"the second waits":                         {"db3", facts{"db1": runs(6, 0), "db2": runs(6, 0), "w1": runs(6, 0)}, time.Second, false},
		"until the first has them":                 {"db3", facts{"db1": runs(6, 0), "db2": runs(7, 0), "w1": runs(6, 0)}, time.Second, true},
		"and has looked at its server":             {"db3", facts{"db1": runs(6, 0), "db2": begun, "w1": runs(6, 0)}, time.Second, false},
		"the primary waits for the last":           {"db1", facts{"db2": runs(7, 0), "db3": runs(7, 0), "w1": runs(6, 0)}, time.Second, false},
		"and comes then":                           {"db1", facts{"db2": runs(7, 0), "db3": runs(7, 0), "w1": runs(7, 0)}, time.Second, true},
		"a dead node is not waited for":            {"db1", facts{"db2": runs(7, 0), "db3": runs(6, -time.Minute), "w1": runs(7, 0)}, time.Second, true},
		"nor one that nobody knows":                {"db1", facts{"db2": runs(7, 0), "w1": runs(7, 0)}, time.Second, true},
		"nor one for ever that does not get on":    {"db3", facts{"db2": runs(6, 65*time.Second)}, 65 * time.Second, true},
		"those behind it not all at the same time": {"w1", facts{"db2": runs(6, 65*time.Second), "db3": runs(6, 65*time.Second)}, 65 * time.Second, false},
	} {
		l := &loop{Node: node.Node{Self: tt.self, Cache: node.NewClusterCache(), Settings: cluster.Settings{Nodes: []cluster.Node{
			{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole}, {Name: "db3", Role: cluster.DataRole},
			{Name: "w0", Role: cluster.WitnessRole}, {Name: "w1", Role: cluster.WitnessRole}}}}}
		tt.facts["w0"] = runs(6, 0) // left out, and there all the same
		l.Cache.Record.Primary, l.Cache.Facts = "db1", tt.facts
		if got := l.settingsTurn(config.Shared{Version: 7, Without: []cluster.NodeName{"w0"}}, since, since.Add(tt.after)); got != tt.turn {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestOneRefusalKeepsNewSettingsFromCounting(t *testing.T) {
	well := verdict{Version: 3, Changes: []string{"timing.lease: 2s becomes 3s"}}
	for name, tt := range map[string]struct {
		of   map[cluster.NodeName]verdict
		want string // empty: they may count
	}{
		"all agree": {map[cluster.NodeName]verdict{"db1": well, "db2": well}, ""},
		"two refuse": {map[cluster.NodeName]verdict{"db1": well, "db2": {Refused: []string{"no eth7", "no eth8"}},
			"w1": {Refused: []string{"it does not answer"}}},
			"nothing is changed:\n  db2: no eth7\n  db2: no eth8\n  w1: it does not answer"},
		"all have the same against it": {map[cluster.NodeName]verdict{"db1": {Refused: []string{"no"}}, "db2": {Refused: []string{"no"}}},
			"nothing is changed:\n  db1, db2: no"},
		"one is not so far yet": {map[cluster.NodeName]verdict{"db1": well, "db2": {Version: 2}},
			"nothing is changed: version 3 is not in force everywhere yet: db2 runs with version 2"},
	} {
		err := refusal(tt.of, 3)
		if (err == nil) != (tt.want == "") || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

// A store that is made anew gets the settings back that the cluster runs with. A host that
// comes from another cluster brings its own to nobody.
func TestWhoseSettingsCountWhereTheStoreHasOlderOnes(t *testing.T) {
	now := cluster.Instant(time.Hour)
	fact := func(version int, seen time.Duration) decide.Observed[cluster.Fact] {
		return decide.Observed[cluster.Fact]{At: now.Add(-seen), Value: cluster.Fact{SettingsVersion: version}}
	}
	for name, tt := range map[string]struct {
		db2, db3 decide.Observed[cluster.Fact]
		want     share
	}{
		"all have them":      {fact(7, 0), fact(7, 0), byMost},
		"two have them":      {fact(7, 0), fact(0, 0), byMost},
		"only this host":     {fact(0, 0), fact(0, 0), byFew},
		"one is heard of":    {fact(0, 0), fact(7, time.Minute), byFew},
		"nobody is heard of": {fact(7, time.Minute), fact(0, time.Minute), unknown},
	} {
		l := &loop{Node: node.Node{Self: "db1", Cache: node.NewClusterCache(), Settings: cluster.Settings{Nodes: []cluster.Node{
			{Name: "db1"}, {Name: "db2"}, {Name: "db3"}}}}}
		l.Cache.Facts = map[cluster.NodeName]decide.Observed[cluster.Fact]{"db1": fact(7, 0), "db2": tt.db2, "db3": tt.db3}
		if got := l.runWith(7, now); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}
