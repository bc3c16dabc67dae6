package e2e_test

import (
	"strings"
	"testing"
)

// TestGroupBaton_IsReadOnly: on the agent's socket, members of the group may read the cluster's
// state and may change nothing. Other users may do neither.
func TestGroupBaton_IsReadOnly(t *testing.T) {
	h := shared(t)
	primary := steady(t, h)
	on(t, h, primary, "useradd --groups baton member && useradd stranger")
	defer on(t, h, primary, "userdel member && userdel stranger")

	for _, command := range []string{"status", "explain", "history", "check primary"} {
		on(t, h, primary, "runuser -u member -- baton "+command)
	}
	for _, command := range []string{"switchover", "failover --yes", "pause", "maintenance " + replicaOf(primary) + " on",
		"rejoin " + replicaOf(primary) + " --reclone --yes", "config set timing.drain=9s", "token add intruder", "restart"} {
		out := on(t, h, primary, "! runuser -u member -- baton "+command+" 2>&1")
		if !strings.Contains(out, "this needs the role") {
			t.Errorf("baton %s fails for another reason: %s", command, out)
		}
	}
	on(t, h, primary, "! runuser -u member -- cat /etc/baton/agent.password")
	on(t, h, primary, "! runuser -u stranger -- baton status")
	if now := steady(t, h); now != primary {
		t.Errorf("the role went from %s to %s", primary, now)
	}
}
