package settings

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSettingsChange_IsRefusedIfOneNodeRejectsIt(t *testing.T) {
	accepted := validationResult{Version: 3, Changes: []string{"timing.lease: 2s becomes 3s"}}
	for name, tt := range map[string]struct {
		of   map[cluster.NodeName]validationResult
		want string // empty if the settings are accepted
	}{
		"all agree": {map[cluster.NodeName]validationResult{"db1": accepted, "db2": accepted}, ""},
		"two refuse": {map[cluster.NodeName]validationResult{"db1": accepted, "db2": {Refused: []string{"no eth7", "no eth8"}},
			"w1": {Refused: []string{"it does not respond"}}},
			"nothing was changed:\n  db2: no eth7\n  db2: no eth8\n  w1: it does not respond"},
		"all have the same objection": {map[cluster.NodeName]validationResult{"db1": {Refused: []string{"no"}}, "db2": {Refused: []string{"no"}}},
			"nothing was changed:\n  db1, db2: no"},
		"one node runs an older version": {map[cluster.NodeName]validationResult{"db1": accepted, "db2": {Version: 2}},
			"nothing was changed: version 3 is not active on all nodes yet: db2 runs with version 2"},
	} {
		err := checkValidationResults(tt.of, 3)
		if (err == nil) != (tt.want == "") || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}
