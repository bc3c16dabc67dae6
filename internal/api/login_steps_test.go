package api

import (
	"fmt"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestRehearsalSteps_ChangeNoAccountOnFormerPrimary(t *testing.T) {
	st := Status{Nodes: []NodeStatus{{LoginFailures: []cluster.LoginFailure{
		{SQL: "replicated;", RepairOn: "db1", RepairNeedsPrimary: true}, {SQL: "local;", RepairOn: "db1"}}}}}
	for primary, want := range map[cluster.NodeName]string{
		"db1": "[replicated;  # SQL on db1 local;  # SQL on db1]",
		"db2": "[local;  # SQL on db1]",
		"":    "[local;  # SQL on db1]",
	} {
		st.Primary = primary
		if got := fmt.Sprint(st.rehearsalSteps(cluster.RehearsalFailed)); got != want {
			t.Errorf("with primary %q: got %s, want %s", primary, got, want)
		}
	}
}
