//go:build lab

package e2e_test

import (
	"strings"
	"testing"
)

// TestUnixGroupBaton_HasReadOnlyAccess checks that members of the group baton can read the cluster state
// through the agent's socket but cannot change it. Other users can do neither.
func TestUnixGroupBaton_HasReadOnlyAccess(t *testing.T) {
	h := sharedCluster(t)
	primary := waitSteady(t, h)
	runOn(t, h, primary, "useradd --groups baton member && useradd stranger")
	defer runOn(t, h, primary, "userdel member && userdel stranger")

	for _, command := range []string{"status", "explain", "history", "check primary"} {
		runOn(t, h, primary, "runuser -u member -- baton "+command)
	}
	for _, command := range []string{"switchover", "failover --yes", "pause", "maintenance " + nextNode(primary) + " on",
		"rejoin " + nextNode(primary) + " --reclone --yes", "config set timing.drain=9s", "token add intruder", "restart"} {
		out := runOn(t, h, primary, "! runuser -u member -- baton "+command+" 2>&1")
		if !strings.Contains(out, "this operation needs the role") {
			t.Errorf("baton %s failed for an unexpected reason: %s", command, out)
		}
	}
	runOn(t, h, primary, "! runuser -u member -- cat /etc/baton/agent.password")
	runOn(t, h, primary, "! runuser -u stranger -- baton status")
	if now := waitSteady(t, h); now != primary {
		t.Errorf("the primary changed from %s to %s", primary, now)
	}
}
